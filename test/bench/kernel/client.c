/*
 * The client in the guest. It replaces fio, which takes seconds to start there.
 *
 *   client DEVICE KIND BLOCK_KIB DEPTH FROM_MIB SPAN_MIB SECONDS COUNT SEED
 *
 * KIND is read, write, commit (a write and a flush), read-stream or write-stream. The client uses
 * direct I/O, and ends after SECONDS or COUNT requests. The time that it prints includes a last
 * flush, so that a mirror gains nothing from writes that it has only cached.
 */
#define _GNU_SOURCE
#include <err.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { DEPTH_MAX = 128, ALIGNMENT_BYTES = 4096 };

struct load {
  int fd;
  bool reads, commits, is_stream;
  long block_bytes, depth, from_bytes, blocks, count;
  double seconds;
  char *data;
};

static double now_seconds(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

static void submit(aio_context_t context, const struct load *load, long number) {
  long block = load->is_stream ? number % load->blocks : (long)(drand48() * load->blocks);
  struct iocb request = {
      .aio_lio_opcode = load->reads ? IOCB_CMD_PREAD : IOCB_CMD_PWRITE,
      .aio_fildes = load->fd,
      .aio_buf = (long)load->data,
      .aio_nbytes = load->block_bytes,
      .aio_offset = load->from_bytes + block * load->block_bytes,
  };
  struct iocb *requests[] = {&request};
  if (syscall(SYS_io_submit, context, 1, requests) != 1) err(1, "io_submit");
}

/* Waits for at least one request, and returns how many have ended. */
static long reap(aio_context_t context, const struct load *load) {
  struct io_event events[DEPTH_MAX];
  long count = syscall(SYS_io_getevents, context, 1, DEPTH_MAX, events, NULL);
  if (count < 0) err(1, "io_getevents");
  for (long index = 0; index < count; index++) {
    long long result = events[index].res;
    if (result != load->block_bytes) errx(1, "a request has returned %lld", result);
  }
  return count;
}

static void flush(const struct load *load) {
  if (fdatasync(load->fd) != 0) err(1, "fdatasync");
}

static void run(const struct load *load) {
  aio_context_t context = 0;
  if (syscall(SYS_io_setup, DEPTH_MAX, &context) != 0) err(1, "io_setup");
  long started = 0, ended = 0;
  double began = now_seconds();
  for (;;) {
    bool has_time = now_seconds() - began < load->seconds;
    while (has_time && started < load->count && started - ended < load->depth) {
      submit(context, load, started++);
    }
    if (started == ended) break;
    ended += reap(context, load);
    if (load->commits) flush(load);
  }
  if (!load->reads) flush(load);
  printf("requests=%ld seconds=%.4f\n", ended, now_seconds() - began);
}

int main(int argc, char **argv) {
  if (argc != 10) errx(64, "the head of client.c lists the arguments");
  const char *device = argv[1], *kind = argv[2];
  long block_bytes = atol(argv[3]) << 10, seed = atol(argv[9]);
  struct load load = {
      .fd = open(device, O_RDWR | O_DIRECT),
      .reads = strstr(kind, "read") != NULL,
      .commits = strcmp(kind, "commit") == 0,
      .is_stream = strstr(kind, "stream") != NULL,
      .block_bytes = block_bytes,
      .depth = atol(argv[4]),
      .from_bytes = atol(argv[5]) << 20,
      .blocks = (atol(argv[6]) << 20) / block_bytes,
      .seconds = atof(argv[7]),
      .count = atol(argv[8]),
      .data = aligned_alloc(ALIGNMENT_BYTES, block_bytes),
  };
  if (load.fd < 0) err(1, "%s", device);
  /* Never zeroes, which a mirror might turn into holes. */
  memset(load.data, 1 + seed % 255, block_bytes);
  srand48(seed);
  run(&load);
}
