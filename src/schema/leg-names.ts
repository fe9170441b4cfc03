/** The short names under which everyday screens show the legs of a mirror. */

interface Place {
  readonly path: string;
  readonly offsetBytes: number;
}

/**
 * The base name of each leg, or the host of a remote one. Equal names are lengthened until they
 * differ: `one/disk.img`, `host2/b`, `sdb@1048576`.
 */
export function shortLegNames(legs: readonly Place[]): string[] {
  const choices = legs.map((leg) => {
    const sharesDevice = legs.some((other) => other !== leg && other.path === leg.path);
    return namesOf(leg.path).map((name) => (sharesDevice ? `${name}@${leg.offsetBytes}` : name));
  });
  for (;;) {
    const names = choices.map(([name = '']) => name);
    const isTaken = (name = ''): boolean => names.indexOf(name) !== names.lastIndexOf(name);
    const ambiguous = choices.filter((rest) => rest.length > 1 && isTaken(rest[0]));
    if (ambiguous.length === 0) return names;
    for (const rest of ambiguous) rest.shift();
  }
}

/** `leg` is one of `legs`. */
export function shortNameOf(leg: Place, legs: readonly Place[]): string {
  return shortLegNames(legs)[legs.indexOf(leg)] ?? leg.path;
}

/** The shortest comes first. */
function namesOf(path: string): string[] {
  const uri = /^nbds?(?:\+unix)?:\/\/(?:[^@/]*@)?([^/?]*)\/?([^?]*)/.exec(path);
  if (uri === null) return endsOf(path);
  const [, server = '', exported = ''] = uri;
  const socket = /[?&]socket=([^&]*)/.exec(path)?.[1];
  if (socket !== undefined) return [exported, ...endsOf(socket), path].filter(Boolean);
  const host = server.replace(/:\d+$/, '');
  return [host, exported && `${host}/${exported}`, server, path].filter(Boolean);
}

/** `c`, `b/c`, `/b/c` */
function endsOf(path: string): string[] {
  const parts = path.split('/');
  return parts.map((_, count) => parts.slice(-count - 1).join('/'));
}

/** Replaces the paths of legs in a sentence by their short names. Not for commands. */
export function withShortNames(text: string, legs: readonly Place[]): string {
  const names = shortLegNames(legs);
  return legs.reduce((short, { path }, leg) => {
    // A path that several legs share does not say which of them is meant.
    if (legs.some((other, at) => at !== leg && other.path === path)) return short;
    // A regular expression with the path in it could be too long.
    return short.replaceAll(path, (found, at: number) => {
      const [before, after] = [short.charAt(at - 1), short.slice(at + found.length)];
      const isPart = /[\w./-]/.test(before) || /^\.?[\w/-]/.test(after);
      return isPart ? found : (names[leg] ?? found);
    });
  }, text);
}
