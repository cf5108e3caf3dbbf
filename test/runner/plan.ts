// Assigns the selected test files to processes, and orders the processes. Unit tests of one
// directory tree share a process, because loading their modules costs more than their tests.

import { dirname } from 'node:path'
import { withImports, type TestFile } from './files.ts'
import { areaOf, areas, type Area } from './tiers.ts'

/** Only meant to stop hangs, because the duration of a process depends on the machine's load. */
const limitSecondsDefault = 1_800
const sharedMax = 16
const unitDirectories = /^test\/(protocol|attacks|node|cli|docs)\//

/** The work of one process. */
export interface Batch {
  readonly name: string
  readonly paths: readonly string[]
  readonly area: Area
  readonly limitSeconds: number
  readonly hasCampus: boolean
}

export function planOf(root: string, files: readonly TestFile[]): Batch[] {
  const batches = [...Map.groupBy(files, groupOf)].flatMap(([group, members]) => {
    const count = members[0]!.group === undefined ? Math.ceil(members.length / sharedMax) : 1
    const parts = Map.groupBy(members, (_, at) => Math.floor((at * count) / members.length))
    return [...parts].map(([at, part]) => {
      const paths = part.map(({ path }) => path)
      const name = `${group} (${count > 1 ? `part ${at + 1}, ` : ''}${paths.length} files)`
      return {
        name: paths.length === 1 ? paths[0]! : name,
        paths,
        area: areaOf(paths[0]!),
        limitSeconds: Math.max(...part.map((file) => file.limitSeconds ?? limitSecondsDefault)),
        hasCampus: withImports(root, paths).has('test/campus/machine.ts'),
      }
    })
  })
  return batches.toSorted(
    (a, b) => areas.indexOf(a.area) - areas.indexOf(b.area) || b.paths.length - a.paths.length,
  )
}

function groupOf({ path, group, changesProcess }: TestFile): string {
  const isShared = unitDirectories.test(path) && !changesProcess
  return group ?? (isShared ? `${dirname(path).split('/', 3).join('/')}/` : path)
}
