// Tests that the differential test rejects wrong results, and that only a pertinent message helps.
// tier: gate

import { shownPath } from '../../protocol/rules/jobs/unreturned.ts'
import { assert, suite } from '../harness.ts'
import { editedLine, type Case } from './case.ts'
import { openOracle, openShell } from './direct.ts'
import { unreported } from './reports.ts'
import { judge, type Violation } from './rule.ts'
import type { Entry, Tree } from './tree.ts'

type Files = Readonly<Record<string, string>>

interface Example {
  readonly after: Files
  readonly note?: string
  readonly status?: string
  readonly restored?: Files
  readonly isUndisturbed?: true
  readonly isEdited?: true
}

const t = suite('the rule of the differential test')
const sent = { a: 'A', c: 'C' }
const moved = { b: 'A', c: 'C' }
const note = 'not applied: a, b'
const examples: readonly (readonly [string, Example, Violation['kind'] | undefined])[] = [
  ['the same files', { after: moved }, undefined],
  ['a reported difference', { after: sent, note }, undefined],
  ['a shortened list', { after: sent, note: 'not applied: a and 1 more' }, undefined],
  ['too low a count', { after: sent, note: 'not applied: c and 1 more' }, 'vanished write'],
  ['another truncated name', { after: sent, note: 'a, c... was not returned' }, 'vanished write'],
  ['another job that did not run', { after: sent, note: 'the job did not run' }, 'vanished write'],
  ['a message about other paths', { after: sent, note: 'a, b.txt, d/b' }, 'vanished write'],
  ['an unreported leftover', { after: sent, note: 'not applied: b' }, 'silent difference'],
  ['an unrelated status', { after: sent, note, status: 'not applied: c' }, 'silent status'],
  ['a message without a cause', { after: sent, note, isUndisturbed: true }, 'needless difference'],
  ['half a move', { after: { c: 'C' }, note }, 'deletion'],
  ['a reported deletion', { after: { b: 'A' }, note: 'deleted c' }, 'deletion'],
  ['repeated content', { after: { ...moved, b: 'AA' }, note }, 'invented content'],
  ['a reverted edit', { after: moved, note: 'replaced c', isEdited: true }, 'lost edit'],
  ['a restore without effect', { after: moved, restored: moved }, 'not restored'],
]

for (const [name, example, kind] of examples) {
  t(`after 'mv a b', ${name}: ${kind ?? 'accepted'}`, async (ctx) => {
    const obstacle = example.isUndisturbed ? {} : ({ obstacle: 'ignored' } as const)
    const one: Case = {
      files: treeOf(sent),
      jobs: [{ tasks: 1, exitCode: 0, operations: [{ id: 1, command: 'mv a b', ...obstacle }] }],
      edits: example.isEdited ? [{ kind: 'write', path: 'c' }] : [],
      interruptions: [],
      isLiteral: true,
      isStepwise: false,
      hasBatchView: false,
    }
    await using shell = openShell()
    const oracle = await openOracle({ shell, directory: ctx.tmp() }, one, [])
    const directories = [...oracle.expected].filter(([, entry]) => entry.kind === 'directory')
    const whole = (files: Files): Tree => new Map([...directories, ...treeOf(files)])
    const output = `gridnode: job 1: ${example.note ?? ''}`
    const observed = {
      home: '/home/ada',
      before: whole(example.isEdited ? { ...sent, c: editedLine } : sent),
      after: whole(example.after),
      output,
      jobsNotRun: [],
      unfinished: undefined,
      wasInterrupted: false,
      status: async () => example.status ?? output,
      restore: async () => ({ tree: whole(example.restored ?? sent), text: '' }),
    }
    assert.equal((await judge(one, observed, oracle)).violations[0]?.kind, kind)
  })
}

t('a truncated name reports one of the paths that it fits', () => {
  const [a, b] = ['a', 'b'].map((end) => 'n'.repeat(200) + end) as [string, string]
  const expected = treeOf({ [a]: 'A', [b]: 'B' })
  const trees = { home: '/home/ada', before: new Map(), after: new Map(), expected }
  const line = `gridnode: job 1: ${shownPath(a)} was not returned`
  assert.equal(unreported([line], trees, [a]), [])
  assert.equal(unreported([line], trees, [a, b]), [a, b])
  assert.equal(unreported([line, line], trees, [a, b]), [])
})

function treeOf(files: Files): Tree {
  const entryOf = (content: string): Entry => ({ kind: 'file', content, mode: 0o644 })
  return new Map(Object.entries(files).map(([path, content]) => [path, entryOf(content)]))
}
