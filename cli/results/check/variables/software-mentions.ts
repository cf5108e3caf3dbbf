// [VAR-14] Finds the variables that installed software mentions. The words of an installation are
// indexed once, in the user's cache.

import { readdirSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { readElf } from '../../../../node/packing/elf.ts'
import { sha256Hex } from '../../../../protocol/base/crypto.ts'
import { systemDirectories } from '../../../../protocol/rules/jobs/roots.ts'
import type { Terminal } from '../../../base/terminal.ts'
import { attempt, resolveLinks, statusOf } from '../../../submit/local-paths.ts'
import { printNote } from '../../../submit/notes.ts'
import { readCacheFile, writeCacheFile } from '../../../submit/share/file-hashes.ts'
import type { ListedLayer } from '../../../submit/share/list-layer.ts'
import { entriesOf } from '../../../submit/software/file-lookup.ts'
import { mentionedIn, mentionedInFile, searchedTexts } from './mentions.ts'

interface Installation {
  readonly path: string
  readonly version: string
  files(): readonly string[]
}

/** The distinct words of the source code, and those of the compiled code. */
interface Index {
  readonly version: string
  readonly texts: readonly string[]
  /** A file with too much code to search. */
  readonly unsearched?: string | undefined
}

interface Answers {
  readonly version: string
  readonly isMentioned: readonly (readonly [string, boolean])[]
}

const sourceWords = /["']\w+_["']|[A-Za-z_]\w{0,99}/g
const compiledWords = /(?<=\0)\w{1,99}(?=\0)|[A-Z][A-Z\d_]*(?:[A-Z\d]|_(?=[\0%]))/g
/** Data that consists of distinct words would otherwise fill the memory. */
const wordsMax = 8_000_000
/** An index is outdated if other kinds of files have become searchable. */
const searchVersion = 2
const quietFilesMax = 10_000
const runtimeParents = ['/usr', '/usr/local'].flatMap((prefix) =>
  ['lib', 'lib64', 'share'].map((name) => `${prefix}/${name}`),
)

/** @throws if a file cannot be searched */
export function mentionedInLayer(terminal: Terminal, layer: ListedLayer, names: readonly string[]) {
  const { path, key: version } = layer
  const files = (): string[] =>
    layer.site ? filesBelow(path) : layer.names.map((name) => join(dirname(path), name))
  return mentionedInInstallation(terminal, { path, version, files }, names)
}

/**
 * The record has the system's programs, but not the files of the system that they read. So a program
 * stands for its libraries, and for directories with its name, such as /usr/lib/python3.
 *
 * @param isStrict for a verdict. Such a directory has every common word, so it counts only for names
 *   with an underscore.
 * @param isExact the case counts in the sources of such a directory
 * @throws if one of these files cannot be searched
 */
export function mentionedInSystem(
  terminal: Terminal,
  path: string,
  names: readonly string[],
  { isStrict = false, isExact = false } = {},
): string[] {
  const { real } = resolveLinks(path)
  const isRuntime = (directory: string): boolean =>
    real.startsWith(`${directory}/`) ||
    basename(real).startsWith(basename(directory).replace(/(?<=.)[\d.]+$/, ''))
  const directories = runtimeParents
    .flatMap((one) => entriesOf(one))
    .filter((one) => isRuntime(one) && !/-linux-|\/(man|doc|info)$/.test(one))
  const sought = isStrict ? names.filter((name) => name.includes('_')) : names
  const found = [
    ...[...withLibraries([real])].flatMap((one) => mentionedInFile(one, names)),
    ...directories.flatMap((one) =>
      mentionedInInstallation(terminal, runtimeAt(one), sought, isExact),
    ),
  ]
  return [...new Set(found)]
}

/** Installing a package changes a directory of the first two levels. */
function runtimeAt(path: string): Installation {
  const times = [path, ...entriesOf(path)].map((one) => statusOf(one)?.mtimeMs)
  return { path, version: sha256Hex(times.join()), files: () => filesBelow(path) }
}

function filesBelow(path: string): string[] {
  const entries = attempt(() => readdirSync(path, { withFileTypes: true })) ?? []
  return entries.flatMap((entry) =>
    entry.isDirectory() ? filesBelow(join(path, entry.name)) : join(path, entry.name),
  )
}

/** Adds the libraries of the system that the files load. */
function withLibraries(files: readonly string[]): Set<string> {
  const all = new Set(files)
  const sought = new Set<string>()
  for (const file of all) {
    const { needed = [], searchPath = [], arch = '' } = readElf(file) ?? {}
    const triplet = `lib/${arch.replace('ppc', 'powerpc')}-linux-gnu`
    const usual = ['local/lib', 'local/lib64', triplet, 'lib64', 'lib'].map((one) => `/usr/${one}`)
    for (const name of needed.filter((one) => !sought.has(one))) {
      sought.add(name)
      const path = [...searchPath, ...usual].map((one) => join(one, name)).find(statusOf)
      if (path && systemDirectories.test(path)) all.add(resolveLinks(path).real)
    }
  }
  return all
}

/** The results are stored too, so that the index is read only for a new name. */
function mentionedInInstallation(
  terminal: Terminal,
  software: Installation,
  names: readonly string[],
  isExact = false,
) {
  const { path } = software
  const key = `${isExact ? 'exact mentions' : 'mentions'} ${path}`
  const version = `${searchVersion} ${software.version}`
  const stored = readCacheFile<Answers>(terminal, key)
  const answers = new Map(stored?.version === version ? stored.isMentioned : [])
  const open = names.filter((name) => !answers.has(name))
  if (open.length > 0) {
    const { texts, unsearched } = indexOf(terminal, { ...software, version })
    if (unsearched !== undefined) throw new RangeError(`${unsearched} is too large to search`)
    const found = texts.flatMap((text) => mentionedIn(text, open, { isExact }))
    for (const name of open) answers.set(name, found.includes(name))
    writeCacheFile(terminal, key, { version, isMentioned: [...answers] })
  }
  return names.filter((name) => answers.get(name))
}

function indexOf(terminal: Terminal, { path, version, files }: Installation): Index {
  const stored = readCacheFile<Index>(terminal, `words ${path}`)
  if (stored?.version === version) return stored
  const [source, compiled] = [new Set<string>(), new Set<string>()]
  // Cached bytecode has the words of its source.
  const searched = files().filter((one) => !one.includes('/__pycache__/'))
  if (searched.length > quietFilesMax)
    void printNote(terminal, `gridnode: searching ${path} once for the names of your variables`)
  const addWords = (text: string): void => {
    const [words, pattern] = text.includes('\0') ? [compiled, compiledWords] : [source, sourceWords]
    for (const word of text.match(pattern) ?? []) {
      // A slice would keep its whole text in memory.
      if (!words.has(word) && words.size < wordsMax) words.add(` ${word}`.trimStart())
    }
  }
  let unsearched: string | undefined
  for (const file of withLibraries(searched)) {
    try {
      for (const text of searchedTexts(file)) addWords(text)
    } catch (error) {
      // A job cannot use an unreadable file either.
      if (error instanceof RangeError) unsearched = file
    }
  }
  const texts = [[...source].join(' '), `\0${[...compiled].join('\0')}\0`]
  const index = { version, texts, unsearched }
  writeCacheFile(terminal, `words ${path}`, index)
  return index
}
