/** Reads the items of a btrfs tree from `btrfs inspect-internal dump-tree`, while that prints them. */

import { LookupFailure, type Programs, runLookup } from './run-program.ts';

export interface TreeItem {
  /** The three parts of its key, as they are printed. */
  readonly id: string;
  readonly type: string;
  readonly offset: string;
  /** Its lines, without the names. */
  text: string;
  /** One character for each byte. `line` is the text before the name. */
  readonly names: { readonly line: string; readonly name: string }[];
}

const HEAD = /^\titem \d+ key \((\S+) (\S+) (\S+)\) itemoff (\d+) itemsize (\d+)$/;

/** `tree`: the flags that select it. False if btrfs met a corrupt block, which it skips. Throws `LookupFailure`. */
export async function readTree(
  programs: Programs,
  fd: number,
  tree: readonly string[],
  onItem: (item: TreeItem) => void,
): Promise<boolean> {
  const parser = new DumpParser(onItem);
  // Without --noscan, btrfs looks for other members among the disks of this machine.
  const words = ['inspect-internal', 'dump-tree', '--noscan', ...tree, '/dev/fd/3'];
  const onOutput = (text: string): void => parser.add(text);
  const run = await runLookup(programs, 'btrfs', words, { fd, onOutput });
  parser.end();
  if (!run.hasSucceeded) throw new LookupFailure(`btrfs failed: ${run.complaint}`);
  return !/verify failed|failed to read|corrupt|bad tree block/.test(run.messages);
}

class DumpParser {
  readonly #onItem: (item: TreeItem) => void;
  #rest = '';
  #item: TreeItem | null = null;
  #itemOffset = 0;
  /** From the line that announces the name of a directory entry. */
  #nameLength = 0;

  constructor(onItem: (item: TreeItem) => void) {
    this.#onItem = onItem;
  }

  add(more: string): void {
    const text = this.#rest + more;
    let at = 0;
    for (let end = text.indexOf('\n'); end >= 0; end = text.indexOf('\n', at)) {
      const line = text.slice(at, end);
      const name = this.#findName(line);
      // A name may contain newlines.
      if (name !== null) end = text.indexOf('\n', at + name.start + name.length);
      if (end < 0) break;
      if (name === null) this.#addLine(line);
      else {
        const printed = text.slice(at + name.start, end);
        const plain = printed.length > name.length ? unescaped(printed) : printed;
        this.#item?.names.push({ line: line.slice(0, name.start), name: plain });
      }
      at = end + 1;
    }
    this.#rest = text.slice(at);
  }

  end(): void {
    if (this.#item !== null) this.#onItem(this.#item);
    this.#item = null;
  }

  #findName(line: string): { readonly start: number; readonly length: number } | null {
    if (this.#item === null || !line.includes('name')) return null;
    const { type, text } = this.#item;
    if (type === 'XATTR_ITEM') return null;
    if (line.startsWith('\t\tname: ')) return { start: 8, length: this.#nameLength };
    const [ofInode, length] =
      /^\t\tindex \d+ (?:parent \d+ )?namelen (\d+) name: /.exec(line) ?? [];
    if (ofInode !== undefined) return { start: ofInode.length, length: Number(length) };
    const [ofRoot] = /^\t\troot \w+ key dirid \d+ sequence \d+ name /.exec(line) ?? [];
    // The name follows a header of 18 bytes.
    return ofRoot ? { start: ofRoot.length, length: Number(/\d+$/m.exec(text)?.[0]) - 18 } : null;
  }

  #addLine(line: string): void {
    const head = line.startsWith('\titem ') ? HEAD.exec(line) : null;
    if (head === null) {
      if (/^(leaf|node) \d+ /.test(line)) this.end();
      if (this.#item === null) return;
      this.#item.text += `${line}\n`;
      if (line.includes('name_len ')) this.#nameLength = Number(/\d+$/.exec(line)?.[0] ?? 0);
      return;
    }
    const [, id = '', type = '', offset = '', itemOffset, size] = head;
    // The value of an extended attribute is printed as it is. A real item adjoins the one before it.
    const adjoins = Number(itemOffset) + Number(size) === this.#itemOffset;
    if (this.#item?.type === 'XATTR_ITEM' && !adjoins) return;
    this.end();
    this.#item = { id, type, offset, text: `${line}\n`, names: [] };
    this.#itemOffset = Number(itemOffset);
  }
}

const ESCAPES: Readonly<Record<string, string>> = {
  a: '\x07',
  b: '\b',
  e: '\x1b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
};

/** Newer versions of btrfs-progs escape names as C does. */
const unescaped = (name: string): string =>
  name.replaceAll(/\\([0-7]{3}|.)/gs, (_, code: string) =>
    code.length === 3 ? String.fromCharCode(Number.parseInt(code, 8)) : (ESCAPES[code] ?? code),
  );
