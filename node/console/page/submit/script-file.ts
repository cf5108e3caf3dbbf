// Turns a dropped file into the job's script. A shell or batch script goes into the editor. A
// program in another language stays an input and gets a short script that runs it, so that its
// imports work and its error messages have the right line numbers.

import { quotedWord } from '../../../../protocol/base/shell-word.ts'
import { joined, type Dropped, type DroppedFile } from './dropped.ts'

interface ChosenScript {
  readonly script: string
  readonly fileName: string
  readonly dropped: Dropped
  /** Whether `script` is the text of the file, which is then no longer an input. */
  readonly isInEditor: boolean
  /** Describes what was done with the file. */
  readonly notes: readonly string[]
}

const scriptBytesMax = 1024 * 1024
const filesReadMax = 20
const shell = 'bash'
const interpreters: ReadonlyMap<string, string> = new Map([
  ['r', 'Rscript'],
  ['py', 'python3'],
  ['jl', 'julia'],
  ['pl', 'perl'],
  ...['sh', 'bash', 'slurm', 'sbatch', 'pbs'].map((suffix) => [suffix, shell] as const),
])
const directive = /^#(SBATCH|PBS|BSUB|GRID|GRID-ASK|\$) /m
/** Hidden files, and the directories of installed packages. */
const notOwnCode = /(^|\/)(\.|(venv|renv|site-packages|node_modules)\/|__)/

const fileNameOf = (path: string): string => path.replace(/.*\//, '')
const depthOf = (path: string): number => path.split('/').length

function interpreterFor(path: string): string | undefined {
  return interpreters.get(/\.(\w+)$/.exec(path)?.[1]!.toLowerCase() ?? '')
}

/** Returns an interpreter that the script calls and that a site may lack. */
export function interpreterCalled(script: string): string | undefined {
  return /^(?:#!\S*env )?(Rscript|python3|julia)\b/m.exec(script)?.[1]
}

/** Returns the paths of the files that can be run, those nearest to the top first. */
export async function runnableFiles({ files }: Dropped): Promise<readonly string[]> {
  const own = files.filter(
    ({ path, bytes }) => bytes > 0 && bytes <= scriptBytesMax && !notOwnCode.test(path),
  )
  const others = own
    .filter(({ path }) => depthOf(path) <= 2 && !interpreterFor(path))
    .slice(0, filesReadMax)
  const texts = await Promise.all(others.map((file) => readText(file)))
  return [
    ...own.filter(({ path }) => interpreterFor(path)),
    ...others.filter((_, at) => isJobScript(texts[at]?.text ?? '')),
  ]
    .map(({ path }) => path)
    .toSorted((a, b) => depthOf(a) - depthOf(b) || (a < b ? -1 : 1))
}

const isJobScript = (text: string): boolean => text.startsWith('#!') || directive.test(text)

/**
 * Uses a file as the job's script. If it is in a dropped directory, that becomes the job's working
 * directory. Returns undefined if a file that belongs in the editor cannot be read as text.
 */
export async function chooseScript(
  all: Dropped,
  chosen: string,
): Promise<ChosenScript | undefined> {
  const root = chosen.slice(0, chosen.indexOf('/') + 1)
  const dropped = root === '' ? all : withRoot(all, root)
  const path = chosen.slice(root.length)
  const file = dropped.files.find((one) => one.path === path)
  if (!file) return undefined
  const read = await readText(file)
  const interpreter = interpreterFor(path)
  const fileName = fileNameOf(path)
  const others = { ...dropped, files: dropped.files.filter((one) => one !== file) }
  const notes = [
    ...(root === '' ? [] : [`The job starts in ${root}, so relative paths work as they do there.`]),
    ...(read?.isConverted ? [`${fileName} was converted from the Windows text format.`] : []),
  ]
  if (interpreter === undefined || interpreter === shell || directive.test(read?.text ?? '')) {
    if (!read) return undefined
    const needsLine = interpreter !== undefined && !read.text.startsWith('#!')
    const script = needsLine ? `#!/usr/bin/env ${interpreter}\n${read.text}` : read.text
    return { script, fileName, dropped: others, isInEditor: true, notes }
  }
  const converted = read?.isConverted && new Blob([read.text])
  const input = converted ? { path, bytes: converted.size, open: async () => converted } : file
  return {
    script: `#!/bin/sh\n${interpreter} ${quotedWord(path.replace(/^-/, './-'))} "$@"\n`,
    fileName,
    dropped: { ...others, files: [input, ...others.files] },
    isInEditor: false,
    notes: [`${path} runs with ${interpreter}.`, ...notes],
  }
}

/**
 * Finds the form's script among files that are added again, such as after a reload or to fix a
 * failed job. They must be placed as they were then, or the job would run the old files.
 */
export async function sameScript(
  added: Dropped,
  { script, name }: { readonly script: string; readonly name: string },
): Promise<ChosenScript | undefined> {
  const paths = (await runnableFiles(added)).filter(
    (path) => fileNameOf(path) === name || script.includes(fileNameOf(path)),
  )
  for (const path of paths.slice(0, filesReadMax)) {
    const found = await chooseScript(added, path)
    const isNamed = fileNameOf(path) === name
    if (found && (isNamed || (!found.isInEditor && found.script === script))) return found
  }
  return undefined
}

/** Moves the contents of a top-level directory to the top. */
function withRoot({ files, directories, leftOut }: Dropped, root: string): Dropped {
  const moved = (path: string): string => (path.startsWith(root) ? path.slice(root.length) : path)
  const inside = files
    .filter(({ path }) => path.startsWith(root))
    .map((file) => ({ ...file, path: moved(file.path) }))
  const outside = files.filter(({ path }) => !path.startsWith(root))
  const taken = new Set(inside.map(({ path }) => path))
  const replaced = outside
    .filter(({ path }) => taken.has(path))
    .map(({ path }) => ({ path, why: `${root} has a file of the same name` }))
  return joined(
    { files: outside, directories: directories.map(moved), leftOut },
    { files: inside, directories: [], leftOut: replaced },
  )
}

/** Removes a byte order mark and converts line endings, which shells do not accept. */
export function unixText(text: string): string {
  return text.replace(/^\uFEFF/, '').replace(/\r\n?/g, '\n')
}

async function readText({
  open,
}: DroppedFile): Promise<{ readonly text: string; readonly isConverted: boolean } | undefined> {
  try {
    const bytes = new Uint8Array(await (await open()).arrayBuffer())
    const encoding = bytes[0] === 0xff && bytes[1] === 0xfe ? 'utf-16le' : 'utf-8'
    const original = new TextDecoder(encoding, { fatal: true, ignoreBOM: true }).decode(bytes)
    const text = unixText(original)
    return text.includes('\0') ? undefined : { text, isConverted: text !== original }
  } catch {
    return undefined
  }
}
