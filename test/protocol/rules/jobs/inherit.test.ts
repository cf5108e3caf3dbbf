// Tests how the results of preceding jobs are overlaid on a job's inputs.

import { sha256Hex } from '../../../../protocol/base/crypto.ts'
import type { JobId } from '../../../../protocol/base/ids.ts'
import {
  openInheritance,
  type Past,
  type TaskFiles,
} from '../../../../protocol/rules/jobs/inherit.ts'
import { manifestOf, type Manifest } from '../../../../protocol/rules/jobs/manifest.ts'
import { parseOutputPatterns } from '../../../../protocol/rules/jobs/output-patterns.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('files inherited from parent jobs')

type Tree = Readonly<Record<string, string>>

function tree(files: Tree, directories: readonly string[] = []): Manifest {
  const made = manifestOf({
    files: Object.entries(files).map(([path, text]) => ({
      path,
      executable: 0,
      sizeBytes: text.length,
      chunks: text === '' ? [] : [hashes(text)],
    })),
    directories,
  })
  if (!made.ok) throw new Error(JSON.stringify(made.refusal))
  return made.value
}

const texts = new Map<string, string>()
function hashes(text: string) {
  const hash = sha256Hex(text)
  texts.set(hash, text)
  return hash
}

function shown({ files, directories }: Manifest): Tree {
  return Object.fromEntries([
    ...files.map(({ path, chunks }) => [path, texts.get(chunks[0] ?? '') ?? ''] as const),
    ...directories.map((path) => [`${path}/`, ''] as const),
  ])
}

const all = patterns('**')

function patterns(...words: readonly string[]) {
  const read = parseOutputPatterns(words)
  if (!read.ok) throw new Error('patterns')
  return read.value
}

let jobs = 0

/** A job that received its inherited files and then ran `work`. */
function ran(
  sent: Tree,
  from: readonly TaskFiles[],
  work: (files: Record<string, string>) => void,
): TaskFiles {
  const given = laid(sent, from)
  const files = { ...shown(given.manifest) }
  work(files)
  const id = (++jobs).toString(16).padStart(12, '0') as string as JobId
  const left = tree({ ...files, stdout: `printed by ${jobs}` })
  return { job: id, outputs: all, sent: tree(sent), given: given.manifest, past: given.past, left }
}

function laid(sent: Tree, from: readonly TaskFiles[]): { manifest: Manifest; past: Past } {
  const inheritance = openInheritance()
  for (const one of from) inheritance.add(one)
  const made = inheritance.over(tree(sent))
  if (!made.ok) throw new Error(JSON.stringify(made.refusal))
  return made.value
}

const files = (sent: Tree, from: readonly TaskFiles[]): Tree => shown(laid(sent, from).manifest)
const beside = ({ job }: TaskFiles): string => `gridnode-${Number.parseInt(job, 16)}`

t('[INHERIT-1] file creations, changes and deletions are inherited, also along a job chain', () => {
  const sent = { code: 'x', old: 'o', log: '1' }
  const a = ran(sent, [], (at) => {
    at['made'] = 'by a'
    at['log'] = '12'
    delete at['old']
  })
  assert.equal(files(sent, [a]), { code: 'x', log: '12', made: 'by a' })
  const b = ran(sent, [a], (at) => void (at['log'] += '3'))
  assert.equal(files(sent, [b]), { code: 'x', log: '123', made: 'by a' })
  // Both jobs are dependencies, and the directory may already contain some of their results.
  for (const now of [sent, { code: 'x', log: '12' }, { code: 'x', log: '123', made: 'by a' }]) {
    for (const from of [
      [a, b],
      [b, a],
    ]) {
      assert.equal(files(now, from), { code: 'x', log: '123', made: 'by a' })
    }
  }
})

t(
  "[INHERIT-1] a file missing from a parent's results is treated as deleted only if an output pattern matches it",
  () => {
    const left = tree({ out: 'made', stdout: '' })
    const given = tree({ in: 'x', out: 'old', tmp: 'y' })
    const legacy: TaskFiles = {
      job: '00000000ffff' as JobId,
      outputs: patterns('out', 'tmp'),
      sent: given,
      given,
      past: [],
      left,
    }
    const sent = { in: 'x', tmp: 'y', mine: 'z' }
    assert.equal(files(sent, [legacy]), { in: 'x', mine: 'z', out: 'made' })
  },
)

t(
  "[INHERIT-2] a file changed in one parent's job chain overrides the unchanged copy of another parent",
  () => {
    const sent = { f: '0' }
    const a = ran(sent, [], (at) => void (at['f'] = '1'))
    const changed = ran(sent, [a], (at) => void (at['f'] = '2'))
    const on = ran(sent, [changed], (at) => void (at['g'] = 'on'))
    const beside = ran(sent, [a], (at) => void (at['h'] = 'beside'))
    for (const from of [
      [on, beside],
      [beside, on],
    ]) {
      assert.equal(files(sent, from), { f: '2', g: 'on', h: 'beside' })
    }
  },
)

t(
  "[INHERIT-2] on a conflict, the user's edit takes precedence, then the first parent's; others are renamed",
  () => {
    const sent = { f: '0' }
    const [a, b] = ['a', 'b'].map((name) => ran(sent, [], (at) => void (at['f'] = name)))
    assert.equal(files(sent, [a!, b!]), { f: 'a', [`f.${beside(b!)}`]: 'b' })
    assert.equal(files({ f: 'edited' }, [a!]), { f: 'edited', [`f.${beside(a!)}`]: 'a' })
    const gone = ran(sent, [], (at) => {
      delete at['f']
    })
    assert.equal(files({ f: 'edited' }, [gone]), { f: 'edited' })
    const tasks = ['1', '2', '3'].map((name) => ({
      ...ran(sent, [], (at) => void (at['f'] = name)),
      job: a!.job,
    }))
    assert.equal(files(sent, tasks), {
      f: '1',
      [`f.${beside(a!)}`]: '2',
      [`f.${beside(a!)}-2`]: '3',
    })
  },
)

t(
  '[INHERIT-2] if many tasks write the same file, at most 16 conflicting copies are kept under new names',
  () => {
    const first = ran({}, [], (at) => void (at['f'] = '1'))
    const tasks = Array.from({ length: 40 }, (_, at) => ({
      ...first,
      left: tree({ f: `${at + 1}` }),
    }))
    const besides = (from: number): Tree =>
      Object.fromEntries(
        Array.from({ length: 16 }, (_, at) => [
          `f.${beside(first)}${at === 0 ? '' : `-${at + 1}`}`,
          `${from + at}`,
        ]),
      )
    assert.equal(files({}, tasks), { f: '1', ...besides(2) })
    assert.equal(files({ f: 'edited' }, tasks), { f: 'edited', ...besides(1) })
  },
)

t('[INHERIT-3] a conflict between a file and a directory renames the inherited file', () => {
  const a = ran({ f: '0' }, [], (at) => {
    delete at['f']
    at['f/x'] = 'below'
  })
  assert.equal(files({ f: '0' }, [a]), { 'f/x': 'below' })
  assert.equal(files({ f: 'edited' }, [a]), { f: 'edited', [`f_x.${beside(a)}`]: 'below' })
  const b = ran({}, [], (at) => void (at['d'] = 'file'))
  assert.equal(files({ 'd/y': '' }, [b]), { 'd/y': '', [`d.${beside(b)}`]: 'file' })
})

t('the creation and deletion of empty directories is inherited', () => {
  const given = tree({ 'a/x': '1' }, ['old'])
  const legacy: TaskFiles = {
    job: '00000000fffe' as JobId,
    outputs: all,
    sent: given,
    given,
    past: [],
    left: tree({}, ['a', 'new/deep']),
  }
  const inheritance = openInheritance()
  inheritance.add(legacy)
  const made = inheritance.over(given)
  assert.equal(made.ok && shown(made.value.manifest), { 'a/': '', 'new/deep/': '' })
})

t('[INHERIT-1] a change overrides the deletion by another parent, in either order', () => {
  const sent = { f: '0' }
  const both = [
    ran(sent, [], (at) => {
      delete at['f']
    }),
    ran(sent, [], (at) => void (at['f'] = '1')),
  ]
  assert.equal([files(sent, both), files(sent, both.toReversed())], [{ f: '1' }, { f: '1' }])
})

t("[INHERIT-2] a directory's new mode overrides the unchanged copy of another task", () => {
  const at = (mode: number): Manifest => ({
    ...tree({}, ['d']),
    directoryModes: [{ path: 'd', mode }],
  })
  const task = (given: number, left: number): TaskFiles => ({
    ...ran({}, [], () => undefined),
    sent: at(0o750),
    given: at(given),
    left: at(left),
  })
  const [unchanged, inherited, changed] = [
    task(0o750, 0o750),
    task(0o700, 0o700),
    task(0o700, 0o711),
  ]
  for (const [tasks, mode] of [
    [[inherited, unchanged], 0o700],
    [[changed, inherited, unchanged], 0o711],
    [[unchanged, inherited, changed], 0o711],
  ] as const) {
    const inheritance = openInheritance()
    for (const one of tasks) inheritance.add(one)
    const made = inheritance.over(at(0o750))
    assert.equal(made.ok && made.value.manifest.directoryModes, [{ path: 'd', mode }])
  }
})

t(
  '[INHERIT-1] a directory that several tasks have emptied remains, unless one has removed it',
  () => {
    const sent = { 'todo/1': 'a', 'todo/2': 'b' }
    const deleting = (...deleted: string[]): TaskFiles => {
      const task = ran(sent, [], (at) => deleted.forEach((path) => delete at[path]))
      return { ...task, left: { ...task.left, changes: { complete: true, deleted } } }
    }
    assert.equal(files(sent, [deleting('todo/1'), deleting('todo/2')]), { 'todo/': '' })
    assert.equal(files(sent, [deleting('todo/1'), deleting('todo', 'todo/1', 'todo/2')]), {})
  },
)
