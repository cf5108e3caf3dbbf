// Finds and reads the files of a config: the main file, which may be a link, the fragments in
// `gridnode.d` beside its target, and the defaults that init recorded in the data directory.
//
// Invariants: every entry of the include directory is read, is a known kind of leftover, or is an
// error. The number of files and their total size are limited.

import { lstatSync, readdirSync, readFileSync, realpathSync, readlinkSync, statSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { withCurrentNames } from '../../migrations/config-keys.ts'
import { codeOf, messageOf, Problem } from '../../system/failure.ts'

export const includeName = 'gridnode.d'
export const initDefaultsName = 'init-defaults.toml'

export interface ConfigSource {
  /** The name shown in messages. */
  readonly file: string
  readonly text: string
  /** The edits of a migration that `text` has and the file lacks. */
  readonly renamed?: readonly string[]
  readonly removed?: readonly string[]
}

export interface ConfigFiles {
  /** The target, if the main file is a link. */
  readonly main: string
  /** The include directory, which need not exist. */
  readonly include: string
  /** In the order in which they are merged. */
  readonly fragments: readonly string[]
  /** Leftovers of editors and package managers. */
  readonly ignored: readonly string[]
  /** Entries that are neither fragments nor leftovers. */
  readonly unexpected: readonly string[]
}

const configBytesMax = 1024 * 1024
const fragmentsMax = 1_000

export const fragmentPattern = /^[^.#].*\.toml$/is
const leftoverPatterns = [
  /^[.#]|~$|^README/i,
  /\.(bak|old|orig|rej|save|swp|tmp|disabled|example|puppet-bak|cfsaved)$/i,
  /\.(rpm(new|save|orig)|(dpkg|ucf)-[a-z]+)$/,
  // Dated copies, and the temporary files of Puppet.
  /\.toml[.-]?\d{4}/,
]

/**
 * Lists the files of the config whose main file is at `path`.
 * @param added the name of a fragment to list even if it does not exist
 * @throws Problem if the include directory cannot be listed
 */
export function configFiles(path: string, added?: string): ConfigFiles {
  const main = targetOf(path)
  const include = join(dirname(main), includeName)
  const names = [...new Set([...entriesOf(include), ...(added === undefined ? [] : [added])])]
  const paths = names
    .toSorted((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b)))
    .map((name) => join(include, name))
  const { fragments = [], ignored = [], unexpected = [] } = Object.groupBy(paths, kindOf)
  return { main, include, fragments, ignored, unexpected }
}

function kindOf(path: string): 'fragments' | 'ignored' | 'unexpected' {
  const name = basename(path)
  if (fragmentPattern.test(name)) return 'fragments'
  return leftoverPatterns.some((pattern) => pattern.test(name)) ? 'ignored' : 'unexpected'
}

/** Reads the main file and then the fragments. @throws Problem */
export function readSources(files: ConfigFiles, read = readText): ConfigSource[] {
  const { main, include, fragments, unexpected } = files
  if (unexpected.length > 0) {
    throw new Problem(
      'config',
      `${unexpected[0]}: expected a file named NAME.toml; rename it, or append .disabled to its name`,
    )
  }
  if (fragments.length > fragmentsMax) {
    const what = `expected at most ${fragmentsMax} files, got ${fragments.length}`
    throw new Problem('config', `${include}: ${what}`)
  }
  let sizeBytes = 0
  return [main, ...fragments].map((file) => {
    const text = read(file)
    sizeBytes += Buffer.byteLength(text)
    if (sizeBytes <= configBytesMax) return withCurrentNames(file, text)
    throw new Problem('config', `${file}: the config files exceed ${configBytesMax} bytes in total`)
  })
}

/** Lists the files of a site's config. `path` is in its data directory. @throws Problem */
export function siteConfigFiles(path: string): ConfigFiles {
  const directory = dirname(path)
  if (!hasEntry(path)) {
    const fix = hasEntry(join(directory, 'keys'))
      ? `${path} is missing; if it was moved, run 'gridnode init --config FILE'`
      : `no site found at ${directory}; create one with 'gridnode init', or specify its ` +
        'directory with --dir DIR or GRIDNODE_DIR'
    throw new Problem('config', fix)
  }
  const files = configFiles(path)
  const local = join(directory, includeName)
  if (entriesOf(local).length === 0 || isSameFile(local, files.include)) return files
  throw new Problem(
    'config',
    `${local} is not read, because the config is ${files.main}; move its files to ${files.include}`,
  )
}

export function readInitDefaults(directory: string): ConfigSource | undefined {
  const file = join(directory, initDefaultsName)
  return hasEntry(file) ? withCurrentNames(file, readText(file)) : undefined
}

/** @throws Problem if the file is missing, too large or not UTF-8. */
export function readText(path: string): string {
  let bytes: Buffer
  try {
    const stats = statSync(path)
    // Reading a pipe would block the daemon.
    if (!stats.isFile()) throw new Error('not a regular file')
    if (stats.size > configBytesMax) {
      const what = `expected at most ${configBytesMax} bytes, got ${stats.size}`
      throw new Problem('config', `${path}: ${what}`)
    }
    bytes = readFileSync(path)
  } catch (cause) {
    throw cause instanceof Problem ? cause : unreadable(path, cause)
  }
  try {
    // TOML never allows a bare CR, so it can only be a line ending.
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes).replaceAll(/\r(?!\n)/g, '\n')
  } catch {
    throw new Problem('config', `${path}:1: expected UTF-8 text`)
  }
}

/** Returns a string that changes whenever a file of the config does. */
export function configStamp(path: string): string {
  try {
    const { main, fragments, unexpected } = configFiles(path)
    const stamps = [main, ...fragments, ...unexpected].map((file) => {
      const { ctimeMs, size } = statSync(file)
      return `${file} ${ctimeMs} ${size}`
    })
    return stamps.join('\n')
  } catch (error) {
    return messageOf(error)
  }
}

/** Returns a hash of the files' contents, which two machines can compare; empty if one is unreadable. */
export function configDigest(path: string): string {
  try {
    return sha256Hex(JSON.stringify(readSources(configFiles(path)).map(({ text }) => text)))
  } catch {
    return ''
  }
}

/** Unlike `existsSync`, also true for a broken link. @throws Problem */
export function hasEntry(path: string): boolean {
  return entryAt(path) !== undefined
}

/** @throws Problem */
export function isLink(path: string): boolean {
  return entryAt(path)?.isSymbolicLink() ?? false
}

/** Returns false if either path is missing or inaccessible. */
export function isSameFile(...paths: readonly [string, string]): boolean {
  try {
    return realpathSync(paths[0]) === realpathSync(paths[1])
  } catch {
    return false
  }
}

function entryAt(path: string): { isSymbolicLink(): boolean } | undefined {
  try {
    return lstatSync(path, { throwIfNoEntry: false })
  } catch (cause) {
    if (codeOf(cause) === 'ENOTDIR') return undefined
    throw unreadable(path, cause)
  }
}

function targetOf(path: string): string {
  if (!isLink(path)) return path
  try {
    return realpathSync(path)
  } catch (cause) {
    throw unreadable(`${readlinkSync(path)}, the target of ${path}`, cause)
  }
}

function entriesOf(directory: string): string[] {
  if (!hasEntry(directory)) return []
  try {
    return readdirSync(directory)
  } catch (cause) {
    throw unreadable(directory, cause)
  }
}

function unreadable(path: string, cause: unknown): Problem {
  const reasons: Readonly<Record<string, string>> = {
    ENOENT: 'no such file or directory',
    EACCES: `permission denied for user ${process.geteuid?.()}`,
  }
  const why = reasons[codeOf(cause)] ?? messageOf(cause)
  return new Problem('config', `cannot read the config ${path}: ${why}`, cause)
}
