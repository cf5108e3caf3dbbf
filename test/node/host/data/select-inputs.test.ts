// The inputs that each task of a tranche gets, and the verification of a data list.

import { checkDataList } from '../../../../node/host/data/check-list.ts'
import { selectInputs, type TrancheInputs } from '../../../../node/host/data/select-inputs.ts'
import { sha256Hex } from '../../../../protocol/base/crypto.ts'
import type { DataEntry } from '../../../../protocol/rules/jobs/data/data-list.ts'
import type { JobData } from '../../../../protocol/rules/jobs/data/job-data.ts'
import type { Manifest } from '../../../../protocol/rules/jobs/manifest.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('the inputs of a tranche')
const origin = 'https://data.example'

/** A path with the suffix `!` has other content than the same path without it. */
function tree(...paths: string[]): Manifest {
  const files = paths.map((path) => ({
    path: path.replace('!', ''),
    executable: 0 as const,
    sizeBytes: 2 ** 20,
    chunks: [sha256Hex(path)],
  }))
  return { files, directories: [] }
}

function source(path: string, task?: number): DataEntry {
  const url = `${origin}/${path}`
  return {
    kind: 'source',
    path,
    ...(task !== undefined && { task }),
    url,
    size_bytes: 10,
    etag: 'e',
  }
}

function local(path: string, task: number): DataEntry {
  return { kind: 'local', path, task }
}

/** Returns the paths of each group, common inputs first, with `@` after a link. */
function selected(inputs: TrancheInputs): string[] | string {
  const selection = selectInputs(inputs)
  if (!selection.ok) return selection.refusal.detail
  return [...selection.value.values()].map(({ copied, linked }) =>
    [
      ...copied.files.map(({ path }) => path),
      ...[...(copied.links ?? []), ...linked].map(({ path }) => `${path}@`),
    ].join(' '),
  )
}

t(
  "a task receives the shared inputs and its per-task inputs, but not the job's input list file",
  () => {
    const entries = [source('ref'), source('in', 0), source('in', 1), local('a', 0), local('b', 2)]
    const submitted = tree('.gridnode-data/list.json', 'a/1', 'a/2', 'b', 'big', 'run')
    const dataList = { entries, read_only: ['big', 'a/2'] }
    const groups = selected({ dataList, submitted, tasks: [0, 1] })
    assert.equal(groups, ['run ref@ big@', 'a/1 in@ a/2@', 'in@'])
  },
)

t("a symlink to another task's input is replaced with a copy of the file", () => {
  const links = [
    { path: 'first', target: 'a' },
    { path: 'go', target: 'run' },
  ]
  const submitted = { ...tree('a', 'first', 'go', 'run'), links }
  const groups = selected({ dataList: { entries: [local('a', 0)] }, submitted, tasks: [1] })
  assert.equal(groups, ['first run go@', ''])
})

t('rejects a task whose inputs have the same or nested paths', () => {
  const submitted = tree('dir/file', 'own')
  for (const entries of [
    [source('x'), source('x')],
    [source('x'), source('x/y', 0)],
    [source('x/y'), source('x', 0)],
    [source('dir')],
    [source('dir/file/below', 0)],
    [source('own'), local('own', 0)],
    [source('own', 0), local('own', 0)],
  ]) {
    const result = selected({ dataList: { entries }, submitted, tasks: [0] })
    assert.match(String(result), /^several inputs use the path/, JSON.stringify(entries))
  }
})

t(
  "inputs missing from a task checkpoint are linked again; a job's remote inputs override inherited ones",
  () => {
    const dataList = { entries: [source('ref'), source('x'), local('a', 0)], read_only: ['r', 's'] }
    const inputs = { dataList, submitted: tree('a', 'r', 's'), tasks: [0] }
    const inherited = [source('up'), source('x'), source('state')]
    const manifest = tree('a', 'r', 's!', 'state', 'x')
    assert.equal(selected({ ...inputs, later: { kind: 'inherited', manifest, inherited } }), [
      's state ref@ x@ r@ up@',
      'a',
    ])
    const saved = tree('a!', 'state', 'x')
    assert.equal(
      selected({ ...inputs, later: { kind: 'checkpoint', manifest: saved, inherited } }),
      ['a state x ref@ r@ s@ up@', ''],
    )
  },
)

t("selects a task's inputs from a list of 100,000 entries", () => {
  const tasks = Array.from({ length: 50_000 }, (_, task) => task)
  const entries = tasks.flatMap((task) => [source(`u/${task}`, task), local(`l/${task}`, task)])
  const submitted = { files: tasks.flatMap((task) => tree(`l/${task}`).files), directories: [] }
  const groups = selected({ dataList: { entries }, submitted, tasks: tasks.slice(-1_000) })
  assert.equal(groups.at(-1), 'l/49999 u/49999@')
})

t('rejects an input list with more bytes, servers or data sets than its job declares', () => {
  const data: JobData = {
    list: sha256Hex(''),
    common_bytes: 10,
    task_bytes_max: 10,
    source_bytes: 20,
    origins: [origin],
    datasets: ['genomes'],
  }
  const entries = [source('a'), { ...source('a'), path: 'again' }, source('b', 0)]
  const check = (change: Partial<JobData>, ...more: DataEntry[]): string =>
    checkDataList({ entries: [...entries, ...more] }, { ...data, ...change }, 'x86_64') ?? 'valid'
  assert.equal(check({}, { kind: 'dataset', path: 'd', name: 'genomes', subpath: '' }), 'valid')
  assert.match(check({}, { kind: 'dataset', path: 'd', name: 'other', subpath: '' }), /set other/)
  assert.match(check({ origins: [`${origin}:444`] }), /origin .* is not declared/)
  assert.match(check({ source_bytes: 19 }), /the sources exceed 19/)
  assert.match(check({ common_bytes: 9 }), /the common sources exceed 9/)
  assert.match(check({ task_bytes_max: 9 }), /task 0 exceed 9/)
  assert.match(check({ image: { name: 'x', archs: [] } }), /images differ/)
})
