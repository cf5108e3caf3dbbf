// Determines which paths a value names, and records them. A value with wildcards or unknown parts
// names the existing files that match it, and the fixed directory above them.

import { systemDirectories } from '../../rules/jobs/roots.ts'
import { expandTilde } from './expand-word.ts'
import {
  isDirectory,
  markIncomplete,
  pathLengthMax,
  pathsMatching,
  spend,
  statusOf,
} from './file-lookup.ts'
import { dirname, isAbsolute, relative, resolve } from './posix-path.ts'
import type { NamedPath, PathUse } from './scan-result.ts'
import { notePattern, type Scanner, type Shell } from './shell-state.ts'
import {
  digits,
  displayed,
  hasWildcard,
  isFixed,
  unique,
  unknown,
  valuesMax,
  withWildcards,
  type Values,
} from './values.ts'

export interface Usage {
  readonly use: PathUse
  readonly isGuess?: boolean
  /** The value is known to be a file name, so it is reported even if no such file exists. */
  readonly isPath?: boolean
  readonly mayBeRead?: true
  readonly isListed?: true
  readonly isMatch?: true
}

const url = /^[a-z][a-z\d+.-]{1,20}:\/\//i
const remotePath = /^[\w.-]+@[\w.-]+:/
const kernelFiles = /^\/(proc|sys|dev)\//
const streamDevices = /^\/dev\/(null|zero|u?random|tty|std(in|out|err)|fd\/|tcp\/)/
/** Sentences, regular expressions and markup that happen to start with a slash. */
const notAFileName = /[\n\t\\^$|<>{}"`;]|\s\/|\/\s|\s-|^\/\/|, /

/** Checks whether a directory is the home directory, `/` or a top-level directory. */
export function isBroad(scanner: Scanner, path: string): boolean {
  return dirname(path) === '/' || path === resolve('/', scanner.request.env['HOME'] ?? '')
}

export function record(scanner: Scanner, named: NamedPath): void {
  if (named.path === '/' || streamDevices.test(named.path)) return
  const key = `${named.use} ${named.path}`
  const known = scanner.paths.get(key)
  if (!known && !spend(scanner.lookup, 'paths')) return
  const { isListed: _, ...kept } = !known || (known.isGuess && !named.isGuess) ? named : known
  scanner.paths.set(key, {
    ...kept,
    ...((known?.isMatch || named.isMatch) && { isMatch: true }),
    ...(named.isListed && (!known || known.isListed) && { isListed: true }),
    ...((known?.isWritten || named.isWritten) && { isWritten: true }),
    ...((known?.mayBeRead || named.mayBeRead) && { mayBeRead: true }),
  })
}

/** Returns the absolute forms of a value, one for each possible working directory. */
export function absoluteForms(shell: Shell, value: string): Values {
  if (value === '' || value.length > pathLengthMax || /[\0\n]/.test(value)) return []
  if (value.startsWith(unknown) || value.startsWith(unique)) return []
  if (isAbsolute(value)) return [resolve(value)]
  if (!spend(shell.scanner.lookup, 'words', shell.directory.length >> 1)) return []
  return shell.directory.filter(isAbsolute).map((directory) => resolve(directory, value))
}

/** Records the paths that one value names as a whole, and returns them. */
export function reportPath(shell: Shell, value: string, usage: Usage): readonly string[] {
  return absoluteForms(shell, value).flatMap((path) => {
    if (!isFixed(path)) return reportPattern(shell, value, path, usage)
    if (!usage.isPath && !isPlausible(shell, value, path, usage)) return []
    add(shell, path, usage)
    return path
  })
}

export function reportPaths(shell: Shell, values: Values, usage: Usage): readonly string[] {
  return values.flatMap((value) => reportPath(shell, value, usage))
}

/** Records the paths in an argument, which may be an option, a setting or a list. */
export function reportArgument(shell: Shell, value: string, usage: Usage): readonly string[] {
  return piecesOf(shell, value, 0).flatMap((piece) => {
    const isQuotedPattern = isFixed(piece) && piece.includes('*') && /[/.]\w/.test(piece)
    if (!isQuotedPattern || exists(shell, piece)) return reportPath(shell, piece, usage)
    // Many programs expand patterns themselves.
    return reportPath(shell, withWildcards(piece), { use: usage.use, isGuess: true })
  })
}

export function exists(shell: Shell, value: string): boolean {
  const { scanner } = shell
  return absoluteForms(shell, value).some((path) =>
    isFixed(path)
      ? statusOf(scanner.lookup, path)
      : isExpandable(scanner, path) && pathsMatching(scanner.lookup, path).length > 0,
  )
}

/** Expands the wildcards in the list of a loop or an array, which depends on the matching files. */
export function expandPathnames(shell: Shell, fields: readonly Values[]): readonly Values[] {
  return fields.flatMap((values) => {
    if (!values.some(hasWildcard)) return [values]
    reportPaths(shell, values.filter(hasWildcard), { use: 'read' })
    const words = values.flatMap((value) => wordsMatching(shell, value))
    if (words.length > valuesMax) return [values]
    return values.length === 1 ? words.map((word) => [word]) : [words]
  })
}

/** Returns the words that pathname expansion produces from a value. */
export function wordsMatching(shell: Shell, value: string): Values {
  if (!hasWildcard(value)) return [value]
  const { lookup } = shell.scanner
  const words = shell.directory.flatMap((directory) => {
    const [pattern] = absoluteForms({ ...shell, directory: [directory] }, value)
    if (pattern === undefined || !isExpandable(shell.scanner, pattern)) return []
    const start = value.startsWith('./') ? './' : ''
    const end = value.endsWith('/') ? '/' : ''
    return pathsMatching(lookup, pattern)
      .filter((path) => end === '' || isDirectory(lookup, path))
      .map((path) => (isAbsolute(value) ? path : start + relative(directory, path)) + end)
  })
  // The job may create the files before it expands the pattern.
  return words.length === 0 ? [value] : words
}

function piecesOf(shell: Shell, value: string, depth: number): Values {
  if (value.length > 16 * pathLengthMax || depth > 4) return []
  if (value.startsWith('file://')) return [value.slice('file://'.length)]
  if (url.test(value) || remotePath.test(value)) return []
  const expanded = expandTilde(shell, value)
  if (expanded !== value) return piecesOf(shell, expanded, depth + 1)
  if (!/^[-@]|[=,:\s]/.test(value) || (value[0] !== '-' && exists(shell, value))) return [value]
  const split = (pieces: Values): Values =>
    pieces.flatMap((piece) => piecesOf(shell, piece.replace(/^['"[]+|['"\]]$/g, ''), depth + 1))
  const isRooted = /^\.{0,2}\//.test(value)
  const rest = /^[^\s=/]*=|^-[A-Za-z]{1,2}(?=\.{0,2}\/)|^@/.exec(value)
  if (rest) return split([value.slice(rest[0].length)])
  if (/\s/.test(value)) {
    const words = value.split(/\s+/).filter((word) => word.includes('/'))
    return isRooted && words.length === 1 && !/\s-/.test(value) ? [value] : split(words)
  }
  if (value.startsWith('-')) return []
  if (!/[,:]/.test(value)) return [value]
  return split(value.split(value.includes(',') ? ',' : ':'))
}

function isPlausible(shell: Shell, value: string, path: string, { isGuess }: Usage): boolean {
  const { lookup, request } = shell.scanner
  if (statusOf(lookup, path)) return true
  if (notAFileName.test(value) || (isGuess && value.includes(' '))) return false
  if (isAbsolute(value) || value.startsWith('../')) return true
  // The directory may be a link to another file system, to which the program writes.
  const above = dirname(path)
  return value.includes('/') && above !== request.directory && isDirectory(lookup, above)
}

function add(shell: Shell, path: string, usage: Usage): void {
  const { use, isGuess = false, mayBeRead, isListed, isMatch } = usage
  const { scanner, origin } = shell
  const isTooBroad = isGuess && use === 'read' && isBroad(scanner, path)
  record(scanner, {
    path,
    use: isTooBroad ? 'parent' : use,
    isGuess,
    ...origin,
    ...(mayBeRead && { mayBeRead }),
    ...(isListed && { isListed }),
    ...(isMatch && { isMatch }),
  })
}

export function fixedDirectoryOf(pattern: string): { directory: string; component: string } {
  const components = pattern.split('/')
  const at = components.findIndex((component) => !isFixed(component))
  return { directory: components.slice(0, at).join('/') || '/', component: components[at] ?? '' }
}

/** An entirely unknown name in a directory such as `$SCRATCH` would match all of the user's data. */
function isExpandable(scanner: Scanner, pattern: string): boolean {
  if (pattern.includes(unique) || kernelFiles.test(pattern)) return false
  const { directory, component } = fixedDirectoryOf(pattern)
  if (component.replaceAll(unknown, '') !== '') return true
  if (isBroad(scanner, directory)) return false
  if (directory === scanner.request.directory) return true
  const values = Object.values(scanner.request.env)
  return !values.includes(directory) && !values.includes(`${directory}/`)
}

function reportPattern(
  shell: Shell,
  value: string,
  pattern: string,
  usage: Usage,
): readonly string[] {
  const { scanner, origin } = shell
  if (!usage.isPath && notAFileName.test(value)) return []
  notePattern(shell, pattern)
  const { directory } = fixedDirectoryOf(pattern)
  const mayExpand = isExpandable(scanner, pattern)
  const isWritten = usage.use === 'write'
  const isLocal =
    pattern.includes(unique) || directory === '/tmp' || systemDirectories.test(directory)
  if (!mayExpand && !isLocal && /read|run/.test(usage.use) && !usage.isGuess) {
    markIncomplete(scanner.lookup, `an unknown name in ${displayed(pattern)}`)
  }
  const paths = mayExpand ? pathsMatching(scanner.lookup, pattern) : []
  const isNamed =
    /^(\/|\.\.\/)/.test(value) || (value.includes('/') && isDirectory(scanner.lookup, directory))
  if (isNamed || usage.isPath || paths.length > 0) {
    const parent = { path: directory, use: 'parent', isGuess: usage.isGuess === true } as const
    record(scanner, { ...parent, ...origin, ...(isWritten && { isWritten }) })
  }
  if (usage.use === 'parent') return []
  const isGuess =
    usage.isGuess === true || pattern.includes(unknown) || (value === digits && !usage.isPath)
  for (const path of paths) add(shell, path, { use: usage.use, isGuess, isMatch: true })
  return paths
}
