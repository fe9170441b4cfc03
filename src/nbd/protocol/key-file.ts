/**
 * Parses a file of pre-shared keys: lines of USER:HEXKEY, as psktool writes them. A byte order mark,
 * CRLF, blank lines, spaces around the fields and comments after `#` are accepted.
 */

export interface KeyFault {
  /** From 1. */
  readonly line: number;
  /** Null: the line names none. */
  readonly user: string | null;
  /** Never quotes the line, which may contain a key. */
  readonly cause: string;
}

export interface KeyFile {
  /** By user, in hexadecimal. */
  readonly keys: ReadonlyMap<string, string>;
  /** The lines that are not used. */
  readonly faults: readonly KeyFault[];
}

/** PSK_MAX_PSK_LEN of OpenSSL. */
const KEY_BYTES_MAX = 512;

export function parseKeyFile(text: string): KeyFile {
  const keys = new Map<string, string>();
  const faults: KeyFault[] = [];
  if (text.includes('\0')) {
    return { keys, faults: [{ line: 1, user: null, cause: 'the file is not text in UTF-8' }] };
  }
  for (const [index, raw] of text.split(/\r\n?|\n/).entries()) {
    // `trim` also removes a byte order mark.
    const content = raw.trim();
    if (content === '' || content.startsWith('#')) continue;
    const colon = content.indexOf(':');
    if (colon < 1) {
      faults.push({ line: index + 1, user: null, cause: 'it does not begin with USER:' });
      continue;
    }
    const user = content.slice(0, colon).trim();
    const [field = ''] = content.slice(colon + 1).split('#', 1);
    const key = field.trim().toLowerCase();
    const cause = faultOf(key, keys.get(user));
    if (cause === null) keys.set(user, key);
    else faults.push({ line: index + 1, user, cause });
  }
  return { keys, faults };
}

function faultOf(key: string, earlier: string | undefined): string | null {
  if (key === '') return 'the key is missing';
  const wrong = key.search(/[^0-9a-f]/);
  if (wrong >= 0) return `character ${wrong + 1} of the key is not a hexadecimal digit`;
  if (key.length % 2 !== 0) return `the key has an odd number of digits (${key.length})`;
  if (key.length > 2 * KEY_BYTES_MAX) return `the key is longer than ${KEY_BYTES_MAX} bytes`;
  if (earlier !== undefined && earlier !== key) return 'its user has another key in a line above';
  return null;
}

export const describeKeyFault = ({ line, cause }: KeyFault): string => `line ${line}: ${cause}`;

export const HINT_KEY_FILE = 'the file needs lines of USER:HEXKEY, as psktool writes them';
