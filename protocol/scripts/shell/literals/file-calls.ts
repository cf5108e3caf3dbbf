// Recognizes the calls with which code appends to, rewrites, tests or reads a file. Only a literal
// mode of a function that writes a stream is an append: mode `a` of HDF5 or ZIP rewrites the file.

import { unknown } from '../values.ts'

export interface Argument {
  /** The name of a keyword argument, or ''. */
  readonly key: string
  readonly value: string
  /** The text of an argument that is a single token, such as `TRUE` or a string. */
  readonly token?: string | undefined
}

export interface FileCall {
  /** The value of `shell` is a command, and that of any other kind is a path. */
  readonly kind: 'append' | 'overwrite' | 'replace' | 'test' | 'read' | 'enter' | 'shell'
  readonly value: string
}

const opens = /^((io|codecs|gzip|bz2|lzma|File)\.open|f?open|(gz)?file)$/
const tableWriters =
  /(^|\.)(to_(csv|json)|cat|sink|capture\.output|fwrite|write\.table|write_(csv|tsv|delim|lines))$|^(CSV\.)?write$/
const kinds: readonly (readonly [RegExp, FileCall['kind']])[] = [
  [/(^|\.)(chdir|setwd|cd)$/, 'enter'],
  [/^((os\.)?system|os\.popen|subprocess\.\w+)$/, 'shell'],
  [/(^|\.)(exists?|is_?file|ispath|getsize|stat|filesize|file\.(size|info))$/, 'test'],
  [/(^|\.)(remove|unlink|rmtree|rename|move|rm|mv|delete)$|^os\.replace$/, 'replace'],
  [/(^|\.)(save\w*|to_\w+|write[\w.]+|truncate|file\.create)$/, 'overwrite'],
  [/(^|\.)(f?read[\w.]*|load\w*|genfromtxt|scan)$/, 'read'],
]

/** @param receiver the path whose method is called, or `unknown` */
export function fileCalls(name: string, receiver: string, args: readonly Argument[]): FileCall[] {
  const keyed = (keys: RegExp): Argument | undefined => args.find(({ key }) => keys.test(key))
  const own = receiver === unknown ? [] : [{ key: '', value: receiver }]
  const named = keyed(/^(file(name)?|path(_or_buf)?|con)$/)
  const all = [...(named ? [named] : own), ...args.filter(({ key }) => key === '')]
  const call = (kind: FileCall['kind'], at = 0): FileCall[] => [
    { kind, value: all[at]?.value ?? unknown },
  ]
  const mode = keyed(/^((file)?mode|open)$/)
  const isAppending = /^(TRUE|T|true)$/.test(keyed(/^append$/)?.token ?? '')
  // In `"a" if resume else "w"`, each token is an argument.
  const isChosen = args.some(({ token }) => token === 'if' || token === '?')
  const kindOf = ({ token = '' }: Argument): FileCall['kind'] =>
    isChosen
      ? 'overwrite'
      : /^a[bt+]*$/.test(token)
        ? 'append'
        : /^r[bt]?$/.test(token)
          ? 'read'
          : 'overwrite'
  if (opens.test(name) || (own.length > 0 && name.endsWith('.open'))) {
    const given = mode ?? all[1]
    return call(isAppending ? 'append' : given ? kindOf(given) : 'read')
  }
  if (/(^|\.)(FileHandler|basicConfig)$/.test(name)) {
    const given = mode ?? all[1]
    return call(given ? kindOf(given) : 'append')
  }
  if (tableWriters.test(name)) {
    if (!named && /(cat|output)$/.test(name)) return []
    const at = named || /to_|sink|CSV/.test(name) ? 0 : 1
    return call(isAppending ? 'append' : mode ? kindOf(mode) : 'overwrite', at)
  }
  if (/(^|\.)(copy(2|file)?|cp)$/.test(name)) return call('overwrite', 1)
  const isMoved = own.length > 0 && all.length === 2 && name.endsWith('.replace')
  const kind = isMoved ? 'replace' : kinds.find(([names]) => names.test(name))?.[1]
  if (kind === 'replace' || kind === 'overwrite') return [...call(kind), ...call('overwrite', 1)]
  return kind ? call(kind) : []
}

/** Perl's mode is an argument of its own, or the start of the name. */
export function perlOpenCalls(args: readonly Argument[]): FileCall[] {
  return args.flatMap(({ value }, at) => {
    const [, mode, name = ''] = /^(\+?(?:>>?|<))(?::.*)?(.*)/.exec(value) ?? []
    if (mode === undefined) return []
    const kind = mode === '>>' ? 'append' : mode === '<' ? 'read' : 'overwrite'
    return { kind, value: name.trim() || (args[at + 1]?.value ?? unknown) }
  })
}
