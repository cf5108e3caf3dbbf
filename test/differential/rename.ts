// Renames all files of a case, so that no two names share a stem or an extension, or differ in a number.

import { seededRandom } from '../sim/random.ts'
import type { Case, Job } from './case.ts'
import type { Entry } from './tree.ts'

const [letters, digits, capitals] = ['abcdefghijklmnopqrstuvwxyz', '0123456789', 'KLMNOPQRST']
const ignoreName = '.gridnodeignore'
/** Some patterns mark a program like a path, to hide it from the scan. */
const fixedNames = [ignoreName, 'flock', 'mkdir']
/** A marked path or one that patterns.ts and generate.ts leave unmarked, and the rest of its shell word. */
const words =
  /(‹[^›]*›|(?:\.\.\/side|done|results)\/old|\b(?:table|state|shared\d+|published)\b)([\w./*$]*)/g

export function renamed(one: Case, seed: number): Case {
  const random = seededRandom(seed, 'names')
  const shuffled = (all: string): string => {
    const left = Array.from(all)
    return Array.from(all, () => left.splice(random.int(left.length), 1)).join('')
  }
  const numbers = shuffled(capitals)
  const substitutes = shuffled(letters) + numbers
  const characters = (text: string): string =>
    text.replaceAll(/[a-z\d.]/g, (it) => substitutes[(letters + digits).indexOf(it)] ?? '_')
  // A leading dot hides a name from patterns.
  const path = (text: string): string =>
    fixedNames.includes(text) ? text : text.replaceAll(/[^./][^/]*/g, characters)
  const rest = (text: string): string =>
    text.replaceAll(/\$\w+|[^$]+/g, (part) => {
      if (part === '$SLURM_ARRAY_TASK_ID') return `$(echo ${part} | tr 0-9 ${numbers})`
      return part.startsWith('$') ? `\${${part.slice(1)}}` : characters(part)
    })
  const command = (text: string): string =>
    text.replaceAll(words, (_, start: string, end: string) => {
      const name = start.startsWith('‹') ? `‹${path(start.slice(1, -1))}›` : path(start)
      return name + rest(end)
    })
  const entry = (name: string, it: Entry): Entry => {
    if (it.kind === 'link') return { ...it, target: path(it.target) }
    if (it.kind !== 'file') return it
    return { ...it, content: (name === ignoreName ? characters : command)(it.content) }
  }
  const job = ({ operations, opening, ...others }: Job): Job => ({
    ...others,
    operations: operations.map((it) => ({ ...it, command: command(it.command) })),
    ...(opening && {
      opening: {
        command: command(opening.command),
        ...(opening.lock && { lock: path(opening.lock) }),
      },
    }),
  })
  return {
    ...one,
    files: new Map([...one.files].map(([name, it]) => [path(name), entry(name, it)])),
    jobs: one.jobs.map(job),
    edits: one.edits.map((it) => ({ ...it, path: path(it.path) })),
  }
}
