/**
 * Recognizes compressed files, evidence files and images of virtual machines. Their bytes are not those of the log
 * or disk in them, so commands that examine one name the program that unpacks it.
 */

import { existsSync, readSync } from 'node:fs';
import path from 'node:path';
import { command, type Step, step } from '../../core/advice.ts';
import { MirrorError, type MirrorErrorCode, tryOrNull } from '../../core/errors.ts';
import { quoted } from '../../core/printable.ts';
import { withOpenFile } from '../syscalls/file-calls.ts';
import { containerTypeOf } from './device-content.ts';
import { identityAt } from './device-identity.ts';

/** All signatures are within so many bytes. */
export const PACKED_HEAD_BYTES = 128;

const COMPRESSORS: readonly (readonly [program: string, signature: string])[] = [
  ['gzip', '\x1f\x8b\x08'],
  ['zstd', '\x28\xb5\x2f\xfd'],
  ['xz', '\xfd7zXZ'],
];

/** Versions 1 and 2, as libewf documents them. */
const EVIDENCE_FILES = ['EVF\t\r\n\xff\0', 'EVF2\r\n\x81\0'];
const LOGICAL_EVIDENCE_FILES = ['LVF\t\r\n\xff\0', 'LEF2\r\n\x81\0'];

/** Null if the file is not packed. `head`: its first bytes; `file` is null for standard input. */
export function findPackedError(
  code: MirrorErrorCode,
  file: string | null,
  head: Uint8Array,
): MirrorError | null {
  const shown = file ?? 'standard input';
  const text = Buffer.from(head).toString('latin1');
  const [program] = COMPRESSORS.find(([, signature]) => text.startsWith(signature)) ?? [];
  if (program !== undefined) {
    const message = `${shown} is compressed with ${program}`;
    return new MirrorError(code, message, { path: shown }, [stepToUnpack(program, file)]);
  }
  if (EVIDENCE_FILES.some((signature) => text.startsWith(signature))) {
    const message = `${shown} is an evidence file in the Expert Witness format (E01), not a raw image`;
    return new MirrorError(code, message, { path: shown }, [stepToExpose(file)]);
  }
  if (LOGICAL_EVIDENCE_FILES.some((signature) => text.startsWith(signature))) {
    const message = `${shown} is a logical evidence file (L01), which holds files and no disk`;
    return new MirrorError(code, message, { path: shown }, 'give an image of the disk instead');
  }
  const type = containerTypeOf(head);
  if (type === null) return null;
  const files = file === null ? command`IMAGE NEW` : [file, unusedName(file)];
  const convert = command`qemu-img convert -f ${type} ${['-O', 'raw']} ${files}`;
  const hint = [step('convert it, and give the result instead: ', convert)];
  return new MirrorError(code, `${shown} is a ${type} image, not a raw one`, { path: shown }, hint);
}

/** The same for a file that is not open. A pipe cannot be read again, so it counts as not packed. */
export function findPackedFile(
  code: MirrorErrorCode,
  file: string,
  which: 'all' | 'evidence-files' = 'all',
): MirrorError | null {
  if (identityAt(file) === null) return null;
  const head = Buffer.alloc(PACKED_HEAD_BYTES);
  tryOrNull(() => withOpenFile(file, 'r', (fd) => readSync(fd, head)));
  const isEvidence = EVIDENCE_FILES.some((one) => head.toString('latin1').startsWith(one));
  return which === 'all' || isEvidence ? findPackedError(code, file, head) : null;
}

function stepToUnpack(program: string, file: string | null): Step {
  if (file === null) return step('pipe it through: ', command`${program} -dc`);
  const unpack = `${program} -dc < ${quoted(file)} > ${quoted(unusedName(file))}`;
  return step(`unpack it, and give the result instead: ${unpack}`);
}

function stepToExpose(file: string | null): Step {
  const directory = unusedName(file ?? 'evidence');
  const sentence = `expose the disk with ewf-tools, and give ${quoted(`${directory}/ewf1`)} instead: `;
  const mount = command`ewfmount ${file ?? command`FILE`} ${directory}`;
  return step(sentence, command`mkdir ${directory}`, mount);
}

/** In the working directory, because evidence is often read-only. The advised programs overwrite a file. */
function unusedName(file: string): string {
  const { name } = path.parse(file);
  for (let number = 1; ; number += 1) {
    const candidate = `./${name}${number === 1 ? '' : `-${number}`}.raw`;
    if (!existsSync(candidate)) return candidate;
  }
}
