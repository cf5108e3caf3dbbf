// Stores the run that detects each injected bug, one per line in finds.json. `main.ts` searches for
// shorter runs and writes them.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { profileOf, type Overrides, type Profile } from '../profile.ts'
import { run } from '../run.ts'

export interface Find extends Pick<Overrides, 'kind'> {
  readonly seed: number
}

/** A low limit detects a run that never becomes idle early. Correct runs take a few minutes. */
const restMinutes = 30
const path = join(import.meta.dirname, 'finds.json')

export function profileOfFind({ seed, ...overrides }: Find): Profile {
  return { ...profileOf(seed, overrides), restMinutes }
}

const sound = new Map<string, boolean>()

/** A run that also fails without an injected bug does not count as a detection. */
export function isSound(find: Find): boolean {
  const name = JSON.stringify(find)
  let known = sound.get(name)
  if (known === undefined) {
    try {
      run(profileOfFind(find))
      known = true
    } catch {
      known = false
    }
    sound.set(name, known)
  }
  return known
}

export function readFinds(): Map<string, Find> {
  return new Map(Object.entries(JSON.parse(readFileSync(path, 'utf8')) as Record<string, Find>))
}

export function writeFinds(finds: ReadonlyMap<string, Find>): void {
  const lines = [...finds].map(([name, find]) => `  "${name}": ${JSON.stringify(find)}`)
  writeFileSync(path, `{\n${lines.join(',\n')}\n}\n`)
}
