// Tests that the differential test rejects wrong results, whatever the messages say.

import { assert, suite } from '../harness.ts'
import { editedLine, type Case, type Job } from './case.ts'
import { openShell } from './direct.ts'
import type { Ending } from './oracle.ts'
import { judge, type Violation } from './rule.ts'
import { readTree, writeTree, type Entry, type Tree } from './tree.ts'

type Files = Readonly<Record<string, string>>

interface Example {
  readonly after: Files
  /** By job. The default is `completed`. */
  readonly ends?: readonly Ending['kind'][]
  readonly output?: string
  readonly repeats?: number
  readonly restored?: Files
  readonly dependency?: 'afterok' | 'afterany'
  readonly isUndisturbed?: true
  readonly isEdited?: true
}

const t = suite('the rule of the differential test')
const sent = { a: 'A', c: 'C' }
const moved = { b: 'A', c: 'C' }
const [invalid, partly] = [{ ends: ['invalid'] }, { ends: ['not applied'] }] as const
const copied = { a: '2', c: '2', 'a.gridnode-7': '1' }

check(
  ['mv a b'],
  [
    ['the same files', { after: moved }],
    ['a note beside exit code 0', { after: sent }, 'no serial order'],
    ['a failure without changes', { ...invalid, after: sent }],
    ['a failure without a message', { ...invalid, after: sent, output: '' }, 'unreported'],
    ['a change by an invalid run', { ...invalid, after: { ...sent, b: 'A' } }, 'no serial order'],
    ['a part of the results', { ...partly, after: { ...sent, b: 'A' } }],
    ['half a move', { ...partly, after: { c: 'C' } }, 'lost content'],
    ['another deletion', { ...partly, after: { b: 'A' } }, 'deletion'],
    ['repeated content', { ...partly, after: { ...sent, b: 'AA' } }, 'invented content'],
    ['a needless failure', { ...invalid, after: sent, isUndisturbed: true }, 'false alarm'],
    ['a needless run', { after: moved, repeats: 1, isUndisturbed: true }, 'false alarm'],
    ['a restore without effect', { after: moved, restored: moved }, 'not restored'],
  ],
)

check(
  ['printf 1 >c'],
  [['an overwritten edit', { after: { a: 'A', c: '1' }, isEdited: true }, 'lost edit']],
)

check(
  ['printf 1 | tee a c', 'printf 2 | tee a c'],
  [
    ['the reverse order', { after: { a: '1', c: '1' } }],
    ['one order for each file', { after: { a: '1', c: '2' } }, 'no serial order'],
    [
      'a parent after its child',
      { after: { a: '1', c: '1' }, dependency: 'afterany' },
      'lost content',
    ],
    [
      'afterok after a failure',
      { ...invalid, after: { a: '2', c: '2' }, dependency: 'afterok' },
      'broken dependency',
    ],
    ['a reported copy', { after: copied, output: 'see a.gridnode-7' }],
    ['an unreported copy', { after: copied }, 'unreported'],
  ],
)

check(
  ['sed -i s/A/AA/ a', 'sed -i s/A/AA/ a'],
  [
    ['a lost update', { after: { ...sent, a: 'AA' } }, 'lost content'],
    ['a rejected update', { ...invalid, after: { ...sent, a: 'AA' } }],
  ],
)

/** @param commands one for each job */
function check(
  commands: readonly string[],
  examples: readonly (readonly [name: string, example: Example, kind?: Violation['kind']])[],
): void {
  for (const [name, example, kind] of examples) {
    t(`after '${commands.join(' & ')}', ${name}: ${kind ?? 'accepted'}`, async (ctx) => {
      const [one, home] = [caseOf(commands, example), ctx.tmp()]
      writeTree(home, new Map())
      const directories = readTree(home).set('../..', { kind: 'directory', mode: 0o700 })
      const whole = (files: Files): Tree => new Map([...directories, ...treeOf(files)])
      await using shell = openShell()
      const { violations } = await judge({ shell, directory: ctx.tmp() }, one, {
        before: whole(example.isEdited ? { ...sent, c: editedLine } : sent),
        after: whole(example.after),
        output: example.output ?? 'gridnode: job 1: not applied: a, b, c',
        endings: commands.map((_, job) => ({
          job,
          task: 1,
          kind: example.ends?.[job] ?? 'completed',
        })),
        repeats: example.repeats ?? 0,
        hasRunInPlace: false,
        wasInterrupted: false,
        restore: async () => ({ tree: whole(example.restored ?? sent), text: '' }),
      })
      assert.equal(violations[0]?.kind, kind)
    })
  }
}

function caseOf(
  commands: readonly string[],
  { dependency, isUndisturbed, isEdited }: Example,
): Case {
  const jobs = commands.map((command, id): Job => ({
    id,
    tasks: 1,
    exitCode: 0,
    operations: [{ id, command, ...(!isUndisturbed && { obstacle: 'shared' }) }],
    after: id > 0 && dependency ? { job: id - 1, kind: dependency } : undefined,
  }))
  return {
    files: treeOf(sent),
    jobs,
    steps: jobs.map(({ id }) => ({ kind: 'start', job: id })),
    mode: 'no agent',
    edits: isEdited ? [{ kind: 'write', path: 'c' }] : [],
    interruptions: [],
    isLiteral: true,
    isStepwise: false,
    hasBatchView: false,
  }
}

function treeOf(files: Files): Tree {
  const entryOf = (content: string): Entry => ({ kind: 'file', content, mode: 0o644 })
  return new Map(Object.entries(files).map(([path, content]) => [path, entryOf(content)]))
}
