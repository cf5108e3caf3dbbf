// Determines which files standard programs append to, rewrite, remove or inspect.

import {
  filterOptions,
  hasOption,
  parseArguments,
  textAt,
  valuesOf,
  type Arguments,
} from '../arguments.ts'
import { entriesOf, isDirectory } from '../file-lookup.ts'
import { basename } from '../posix-path.ts'
import { wordsMatching } from '../report-paths.ts'
import type { Shell, Streams } from '../shell-state.ts'
import { isFixed, onlyValue, star, unknown, type Values } from '../values.ts'
import { logExit, logInspection, logWrite, targetsOf } from './write-log.ts'

/** The compressors, and the suffix of their files. */
const compressors: readonly (readonly [RegExp, string])[] = [
  [/^(gzip|gunzip|pigz|unpigz|bgzip)$/, '.gz'],
  [/^(bzip2|bunzip2)$/, '.bz2'],
  [/^(xz|unxz)$/, '.xz'],
  [/^(zstd|unzstd)$/, '.zst'],
]
const readers = /^(z?cat|tac|wc|comm|uniq|ls|stat|du|\w+sum)$/

export function logProgram(
  shell: Shell,
  program: string,
  args: readonly Values[],
  streams: Streams,
): void {
  const isFilter = Object.hasOwn(filterOptions, program)
  const parsed = parseArguments(args, isFilter ? filterOptions[program] : '')
  const files = parsed.operands.flat()
  if (program === 'exit') logExit(shell)
  else if (program === 'touch') logWrite(shell, files, 'append', 0)
  else if (program === 'rmdir') logWrite(shell, files, 'replace')
  else if (program === 'mkdir') {
    for (const path of targetsOf(shell, files)) shell.scanner.writes.directories.add(path)
  } else if (program === 'tee' || program === 'sponge') {
    logWrite(shell, files, hasOption(parsed, '-a', '--append') ? 'append' : 'overwrite')
  } else if (/^(rm|unlink|shred|truncate|dos2unix|unix2dos|ed|ex|patch|rename)$/.test(program)) {
    logWrite(shell, files, hasOption(parsed, '-r', '-R', '--recursive') ? 'replace' : 'overwrite')
  } else if (program === 'zip' && hasOption(parsed, '-m', '--move')) {
    logWrite(shell, parsed.operands.slice(1).flat(), 'replace')
  } else if (isCompressor(program) && !hasOption(parsed, '-c', '--stdout', '-t', '-l')) {
    const isKept = hasOption(parsed, '-k', '--keep')
    logWrite(shell, [...(isKept ? [] : files), ...counterparts(program, files)], 'replace')
  } else if (program === 'sort') logWrite(shell, valuesOf(parsed, '-o', '--output'), 'overwrite')
  else if (program === 'uniq') logWrite(shell, parsed.operands[1] ?? [], 'overwrite')
  else if (program === 'git' && /^(checkout|restore|rm|mv)$/.test(files[0] ?? '')) {
    logWrite(shell, files.slice(1), 'replace')
  }
  if (!isFilter && !readers.test(program) && !/^(cmp|diff)$/.test(program)) return
  const isCaptured = streams.output === 'pipe' || streams.output === 'substitution'
  const isUsed = isCaptured || streams.isFailureHandled || /^(grep|awk|cmp|diff|ls)$/.test(program)
  const outputs = new Set(streams.outputFiles)
  logInspection(shell, isUsed ? files : files.filter((file) => outputs.has(file)))
}

export function isCompressor(program: string): boolean {
  return compressors.some(([names]) => names.test(program))
}

/** Returns the files that a compressor creates from its operands, in either direction. */
export function counterparts(program: string, files: Values): Values {
  const [, suffix = ''] = compressors.find(([names]) => names.test(program)) ?? []
  return files.map((file) =>
    file.endsWith(suffix) ? file.slice(0, -suffix.length) : file + suffix,
  )
}

/** Logs the destinations of `cp`, `mv` and their relatives. */
export function logCopy(
  shell: Shell,
  program: string,
  parsed: Arguments,
  { sources, targets }: { readonly sources: Values; readonly targets: Values },
): void {
  const { lookup, writes, request } = shell.scanner
  if (program === 'mv' || hasOption(parsed, '--remove-source-files'))
    logWrite(shell, sources, 'replace')
  const isTargetItself =
    (program !== 'rsync' && hasOption(parsed, '-T', '--no-target-directory')) ||
    (program === 'ln' && hasOption(parsed, '-n', '--no-dereference'))
  const names = sources.flatMap((source) => {
    const isContent = basename(source) === '.' || (program === 'rsync' && source.endsWith('/'))
    if (isContent) return targetsOf(shell, [source]).flatMap((path) => entriesOf(lookup, path))
    return wordsMatching(shell, source).map((word) => basename(word).replaceAll(star, unknown))
  })
  const isKnownDirectory = (path: string): boolean =>
    path === request.directory || writes.directories.has(path) || isDirectory(lookup, path)
  for (const target of targets.length > 0 ? targets : ['.']) {
    const isInto =
      /(^|\/)\.{0,2}$/.test(target) || targetsOf(shell, [target]).some(isKnownDirectory)
    // Several possible targets usually correspond to the sources one by one.
    const inner = names.length * targets.length > 4096 ? [star] : names
    logWrite(shell, isInto ? inner.map((name) => `${target}/${name}`) : [target], 'replace')
    // `ln -sfn` replaces a link to a directory.
    if (isInto && isTargetItself) logWrite(shell, [target], 'overwrite')
  }
}

/** Logs the value of an option such as `--output`, unless the program's code shows its use. */
export function logOutputOption(
  shell: Shell,
  program: string,
  args: readonly Values[],
  value: string,
): void {
  const { appendedByCode } = shell.scanner.writes
  const appending = program === 'time' ? /^(-a|--append)$/ : /^(--open-mode|oflag)=append$/
  const isAppended = args.slice(0, 64).some(([text = '']) => appending.test(text))
  const paths = targetsOf(shell, [value]).filter((path) => !appendedByCode.has(path))
  logWrite(shell, paths, isAppended ? 'append' : 'overwrite')
}

/** Returns how many lines a command prints, if that is none, or one that every task prints. */
export function printedLineCount(
  fields: readonly Values[],
  { document }: Streams,
): 0 | 1 | undefined {
  const program = textAt(fields, 0)
  if (/^(|:|true)$/.test(program)) return 0
  if (program === 'head') {
    const words = fields.slice(1).map(([text]) => text)
    return /^-(n ?)?1( [^ ]+)?$/.test(words.join(' ')) ? 1 : undefined
  }
  const args = fields.slice(1).map((values) => onlyValue(values) ?? unknown)
  let text = unknown
  if (program === 'echo' && !/^-[eE]*n/.test(args[0] ?? '')) text = `${args.join(' ')}\n`
  else if (program === 'cat' && args.length === 0) text = onlyValue(document?.texts) ?? unknown
  else if (program === 'printf') {
    const [format = '', ...operands] = args
    // The format is repeated for any further operands.
    if (operands.length < format.split('%').length) text = operands.join('') + format
  }
  return isFixed(text) && /^[^\n]*\n$/.test(text.replaceAll('\\n', '\n')) ? 1 : undefined
}
