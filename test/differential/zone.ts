// Generates operations on a zone: the entries of a job's directory that one task may use. Tasks with
// separate zones do not coordinate through files.
//
// A zone tracks its entries only so that most operations succeed. The expected result always comes
// from running the script.

import { basename, dirname, join, relative } from 'node:path'
import type { Random } from '../sim/random.ts'
import { sh } from './case.ts'
import { isAtOrBelow, type Entry } from './tree.ts'

export interface Zone {
  readonly random: Random
  /** Returns a number that is unique in the case. */
  readonly next: () => number
  readonly entries: Map<string, Entry>
}

type Kind = Entry['kind']

const fileModes = [0o644, 0o644, 0o644, 0o600, 0o640, 0o664, 0o755, 0o700, 0o444]
const directoryModes = [0o755, 0o755, 0o700, 0o750, 0o775]
const kinds: readonly Kind[] = ['file', 'file', 'directory', 'link']
const plainNames = ['a%', 'm%.txt', 'z%.csv', 'B%']
const awkwardNames = ['a b%', '-r%', "it's%", '*%', '$x%', '.h%', '[%]', 'caf\xc3\xa9%', 'a:"%"']
const longName = `${'n'.repeat(246)}%`
const anyFile: Entry = { kind: 'file', content: '', mode: 0o644 }

export function createZone(random: Random, next: () => number, size: number): Zone {
  const zone: Zone = { random, next, entries: new Map() }
  for (let at = 0; at < size; at++) {
    const path = newPath(zone)
    zone.entries.set(path, newEntry(zone, path, at === 0 ? 'file' : random.pick(kinds)))
  }
  return zone
}

/** Returns the path of an entry of one of these kinds, or an unused path if there is none. */
export function existing(zone: Zone, ...wanted: readonly Kind[]): string {
  const found = [...zone.entries].filter(([, { kind }]) => wanted.includes(kind))
  return found.length > 0 ? zone.random.pick(found)[0] : newPath(zone)
}

export function newPath({ random, next, entries }: Zone): string {
  const parents = [...entries.keys()].filter(
    (path) => entries.get(path)!.kind === 'directory' && path.length < longName.length,
  )
  const names = random.bernoulli(150) ? [...awkwardNames, longName] : plainNames
  return join(
    random.pick(['.', ...parents, ...parents]),
    random.pick(names).replace('%', `${next()}`),
  )
}

/** Removes an entry and everything below it from the zone, and returns its path. */
export function remove({ entries }: Zone, path: string): string {
  for (const one of entries.keys()) if (isAtOrBelow(one, path)) entries.delete(one)
  return path
}

export function zoneCommand(zone: Zone): string {
  return zone.random.pick(commands)(zone)
}

const commands: readonly ((zone: Zone) => string)[] = [
  (zone) => sh`cat -- ${existing(zone, 'file', 'link')} >${newFile(zone)}`,
  (zone) => sh`printf '%s\n' ${existing(zone, 'directory')}/* >${newFile(zone)}`,
  (zone) => sh`echo write ${zone.next()} >${existing(zone, 'file')}`,
  (zone) => sh`echo write ${zone.next()} >${existing(zone, 'file', 'link')}`,
  (zone) => sh`echo append ${zone.next()} >>${existing(zone, 'file', 'link')}`,
  (zone) => sh`echo append ${zone.next()} >>${newFile(zone)}`,
  (zone) => sh`true >${existing(zone, 'file')}`,
  (zone) => sh`sed -i s/input/INPUT/ -- ${existing(zone, 'file', 'link')}`,
  (zone) => sh`cp -p -- ${existing(zone, 'file')} ${existing(zone, 'file')}`,
  (zone) => sh`rm -rf -- ${remove(zone, existing(zone, ...kinds))}`,
  (zone) => chmod(zone, 'file', fileModes),
  (zone) => chmod(zone, 'directory', directoryModes),
  (zone) => create(zone, newPath(zone)),
  (zone) => create(zone, newPath(zone)),
  (zone) => rename(zone, { from: existing(zone, ...kinds), to: newPath(zone) }),
  (zone) =>
    rename(zone, { from: existing(zone, 'file', 'link'), to: existing(zone, 'file', 'link') }),
  replace,
  replace,
  replaceWithLink,
  swap,
]

function newEntry(zone: Zone, path: string, kind: Kind): Entry {
  const { random, next } = zone
  if (kind === 'directory') return { kind, mode: random.pick(directoryModes) }
  if (kind === 'link') {
    return { kind, target: relative(`/${dirname(path)}`, `/${existing(zone, ...kinds)}`) || '.' }
  }
  const content = random.bernoulli(100) ? '' : `input ${next()}\n`
  return { kind, content, mode: random.pick(fileModes) }
}

function newFile(zone: Zone): string {
  const path = newPath(zone)
  zone.entries.set(path, anyFile)
  return path
}

function create(zone: Zone, path: string): string {
  const entry = newEntry(zone, path, zone.random.pick(kinds))
  zone.entries.set(path, entry)
  if (entry.kind === 'link') return sh`ln -sT -- ${entry.target} ${path}`
  if (entry.kind === 'file') return sh`echo write ${zone.next()} >${path}`
  if (zone.random.bernoulli(400)) return sh`mkdir -- ${path}`
  const inner = `${path}/f${zone.next()}`
  zone.entries.set(inner, anyFile)
  return sh`mkdir -- ${path} && echo write ${zone.next()} >${inner}`
}

function chmod(zone: Zone, kind: Kind, modes: readonly number[]): string {
  const mode = zone.random.pick(modes)
  // The result of a relative mode depends on a local edit.
  const text = kind === 'file' && mode === 0o755 ? 'a+x' : mode.toString(8)
  return `chmod ${text} ${sh`-- ${existing(zone, kind)}`}`
}

/** Does nothing if a link could afterward point out of the zone. */
function rename(zone: Zone, { from, to }: { readonly from: string; readonly to: string }): string {
  const moved = [...zone.entries].filter(([path]) => isAtOrBelow(path, from))
  const pointsUp = moved.some(([, one]) => one.kind === 'link' && one.target.startsWith('.'))
  if (isAtOrBelow(to, from) || (pointsUp && dirname(from) !== dirname(to))) return 'true'
  remove(zone, from)
  for (const [path, entry] of moved) zone.entries.set(to + path.slice(from.length), entry)
  return sh`mv -fT -- ${from} ${to}`
}

function replace(zone: Zone): string {
  const path = remove(zone, existing(zone, zone.random.pick(kinds)))
  return `${sh`rm -rf -- ${path}`}; ${create(zone, path)}`
}

function replaceWithLink(zone: Zone): string {
  const from = existing(zone, 'file', 'directory')
  const to = join(dirname(from), `moved${zone.next()}`)
  const move = rename(zone, { from, to })
  zone.entries.set(from, { kind: 'link', target: basename(to) })
  return `${move}; ${sh`ln -sT -- ${basename(to)} ${from}`}`
}

function swap(zone: Zone): string {
  const [a, b] = [existing(zone, ...kinds), existing(zone, ...kinds)]
  if (a === b || dirname(a) !== dirname(b)) return replace(zone)
  const aside = join(dirname(a), `aside${zone.next()}`)
  return [
    rename(zone, { from: a, to: aside }),
    rename(zone, { from: b, to: a }),
    rename(zone, { from: aside, to: b }),
  ].join('; ')
}
