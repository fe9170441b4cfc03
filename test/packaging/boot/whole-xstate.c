/*
 * Preloaded into the user-mode kernel, so that it also runs on processors with AMX. Debian's kernel 6.1 keeps the
 * registers of a process up to those of AVX-512, but the host sets them only from a buffer that has room for all. The
 * header of the buffer says that the others are unused, so they can be zeroes.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <elf.h>
#include <linux/ptrace.h>
#include <string.h>
#include <sys/types.h>
#include <sys/uio.h>

static long (*next)(int, pid_t, void *, void *);
/* The host takes as much as it needs. The stacks of that kernel are small, and it has one processor. */
static char whole[32768];

__attribute__((constructor)) static void find_next(void) { next = dlsym(RTLD_NEXT, "ptrace"); }

long ptrace(int request, pid_t pid, void *address, void *data) {
  if (request != PTRACE_SETREGSET || address != (void *)NT_X86_XSTATE) return next(request, pid, address, data);
  const struct iovec *given = data;
  if (given->iov_len > sizeof whole) return next(request, pid, address, data);
  memcpy(whole, given->iov_base, given->iov_len);
  return next(request, pid, address, &(struct iovec){whole, sizeof whole});
}
