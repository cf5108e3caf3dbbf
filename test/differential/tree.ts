// Writes, reads and compares the files of a home directory. Paths are relative to the job's
// directory in it, and strings have one character per byte.

import * as fs from 'node:fs'
import { join, relative } from 'node:path'
import { openUntimedSync, readUntimed } from '../../node/packing/untimed-reads.ts'

export type Entry =
  | { readonly kind: 'file'; readonly content: string; readonly mode: number }
  | { readonly kind: 'directory'; readonly mode: number }
  | { readonly kind: 'link'; readonly target: string }

/** A directory precedes its entries. */
export type Tree = ReadonlyMap<string, Entry>

/** Larger files are sparse, and only their start and size are compared. */
const contentBytesMax = 64 * 1024
const inputTime = new Date('2020-01-01T00:00:00Z')

export function jobDirectory(home: string): string {
  return join(home, 'project', 'run')
}

/** In link targets, `~/` starts at the home directory. */
export function writeTree(home: string, tree: Tree): void {
  fs.mkdirSync(jobDirectory(home), { recursive: true })
  let changedNs = 0n
  for (const [path, entry] of tree) {
    const at = bytes(join(jobDirectory(home), path))
    if (entry.kind === 'link') fs.symlinkSync(bytes(entry.target.replace(/^~(?=\/)/, home)), at)
    else if (entry.kind === 'directory') fs.mkdirSync(at)
    else fs.writeFileSync(at, bytes(entry.content))
    if (entry.kind !== 'link') fs.chmodSync(at, entry.mode)
    // The clock of the file system may tick only every few milliseconds.
    do fs.lutimesSync(at, inputTime, inputTime)
    while (/step\d$/.test(path) && changedNs >= fs.lstatSync(at, { bigint: true }).ctimeNs - 1_000n)
    changedNs = fs.lstatSync(at, { bigint: true }).ctimeNs
  }
}

/** Also reads entries whose modes deny it. In link targets, `~` replaces the home directory. */
export function readTree(home: string): Map<string, Entry> {
  const tree = new Map<string, Entry>()
  const visit = (location: string): void => {
    const [at, path] = [bytes(location), relative(jobDirectory(home), location) || '.']
    const stats = fs.lstatSync(at)
    if (stats.isSymbolicLink()) {
      tree.set(path, { kind: 'link', target: fs.readlinkSync(at, 'latin1').replace(home, '~') })
      return
    }
    const mode = stats.mode & 0o7777
    const readable = mode | (stats.isDirectory() ? 0o500 : 0o400)
    if (readable !== mode) fs.chmodSync(at, readable)
    if (stats.isDirectory()) {
      tree.set(path, { kind: 'directory', mode })
      for (const name of fs.readdirSync(at, 'latin1')) visit(`${location}/${name}`)
    } else tree.set(path, { kind: 'file', mode, content: contentOf(at, stats.size) })
    if (readable !== mode) fs.chmodSync(at, mode)
  }
  visit(home)
  return tree
}

/** Also removes directories whose modes deny it. */
export function removeTree(location: string): void {
  const at = bytes(location)
  if (!fs.lstatSync(at).isDirectory()) return fs.unlinkSync(at)
  fs.chmodSync(at, 0o700)
  for (const name of fs.readdirSync(at, 'latin1')) removeTree(`${location}/${name}`)
  fs.rmdirSync(at)
}

export function entryText(entry: Entry | undefined): string {
  if (!entry) return 'nothing'
  if (entry.kind === 'link') return `link to ${JSON.stringify(entry.target)}`
  const text = `${entry.kind} ${entry.mode.toString(8)}`
  return entry.kind === 'file' ? `${text} ${JSON.stringify(entry.content)}` : text
}

export function isSame(a: Entry | undefined, b: Entry | undefined): boolean {
  return entryText(a) === entryText(b)
}

export function differingPaths(a: Tree, b: Tree): string[] {
  return [...new Set([...a.keys(), ...b.keys()])].filter((one) => !isSame(a.get(one), b.get(one)))
}

export function contentsOf(tree: Tree): string[] {
  return [...tree.values()].flatMap((entry) => (entry.kind === 'file' ? entry.content : []))
}

export function isAtOrBelow(path: string, directory: string): boolean {
  return path === directory || path.startsWith(`${directory}/`)
}

function contentOf(at: Buffer, sizeBytes: number): string {
  if (sizeBytes <= contentBytesMax) return readUntimed(at).toString('latin1')
  const [start, descriptor] = [Buffer.alloc(contentBytesMax), openUntimedSync(at)]
  fs.readSync(descriptor, start)
  fs.closeSync(descriptor)
  return `${start.toString('latin1').split('\0', 1)[0]}(${sizeBytes} bytes)`
}

function bytes(text: string): Buffer {
  return Buffer.from(text, 'latin1')
}
