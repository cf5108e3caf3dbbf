// Tests the decisions of the Kubernetes driver, with a kubectl that replays the output of a real
// cluster and with the records that the pods wrote there (test/fixtures/kubernetes).

import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  SchedulerFailure,
  type Resources,
  type TaskStatus,
} from '../../../../node/scheduler/driver.ts'
import { kubernetesDriver } from '../../../../node/scheduler/kubernetes/driver.ts'
import { recorded, section, tag } from '../../../fixtures/kubernetes/recorded.ts'
import { assert, suite, type Context } from '../../../harness.ts'

const t = suite('kubernetes driver on recorded output')

/** Prints the file that is named for the verb, or for the resource of `get`. */
const kubectl = `#!/bin/sh
cd "\${0%/*}" || exit 2
echo "$1 $2" >>calls
case $1 in get) name=$2 ;; *) name=$1 ;; esac
copy() { while IFS= read -r line; do printf '%s\\n' "$line"; done; }
[ "$1" != create ] || cat >manifest
if [ -f "$name.error" ]; then copy <"$name.error" >&2; exit 1; fi
[ ! -f "$name" ] || copy <"$name"
`

async function replay(ctx: Context, { count = 1, startTimeoutMs = Infinity } = {}) {
  const [binDirectory, volumePath, { signal }] = [ctx.tmp(), ctx.tmp(), ctx]
  const respond = (name: string, text: string): void =>
    writeFileSync(join(binDirectory, name), text)
  const setCapacity = (name: string): void => {
    for (const kind of ['resourcequotas', 'pods', 'nodes', 'events']) {
      respond(kind, section('capacity', `${name}: ${kind}`))
    }
  }
  writeFileSync(join(binDirectory, 'kubectl'), kubectl, { mode: 0o755 })
  respond('calls', '')
  respond('create', section('errors', 'created'))
  setCapacity('idle')
  const config = { binDirectory, volume: 'gridnode', volumePath, image: 'image', startTimeoutMs }
  const driver = kubernetesDriver({ ...config, stateDirectory: ctx.tmp() })
  await driver.start()
  ctx.after(() => driver.stop())
  const tasks = Array.from({ length: count }, (_, taskIndex) => {
    const directory = join(volumePath, String(taskIndex))
    mkdirSync(join(directory, '.gridnode'), { recursive: true })
    return { taskIndex, directory }
  })
  const resources = { coresPerTask: 1, memoryBytesPerTask: 2 ** 26, walltimeSeconds: 600 }
  const submission = { tag, jobName: 'a', tasks, command: ['true'], environment: {}, resources }
  const base = join(tasks[0]!.directory, '.gridnode', tag)
  const query = async (): Promise<TaskStatus[]> =>
    (await driver.query(signal)).map(({ status }) => status)
  return {
    driver,
    respond,
    setCapacity,
    query,
    submit: (more: Partial<Resources> = {}) =>
      driver.submit({ ...submission, resources: { ...resources, ...more } }, signal),
    manifest: () => readFileSync(join(binDirectory, 'manifest'), 'utf8'),
    fail: (name: string, error: string) => respond(`${name}.error`, section('errors', error)),
    recover: (name: string) => rmSync(join(binDirectory, `${name}.error`)),
    calls: () => readFileSync(join(binDirectory, 'calls'), 'utf8'),
    /** Allows another submission. A new driver would cost a process. */
    async reset(): Promise<void> {
      await driver.forget(tag)
      for (const ending of ['start', 'end']) rmSync(`${base}.${ending}`, { force: true })
      respond('calls', '')
    },
    /** Polls with a listing, and with the records that the first task had at that time. */
    async poll(name: string): Promise<TaskStatus[]> {
      respond('jobs,pods', section('listings', name))
      for (const ending of ['start', 'end']) {
        const text = recorded.records.get(`${name}: ${ending}`)
        if (text) writeFileSync(`${base}.${ending}`, text)
      }
      return await query()
    },
  }
}

function describe(statuses: readonly TaskStatus[]): string {
  return statuses
    .map((status) => {
      const state = status.kind === 'ended' ? `${status.how} ${status.exitCode}` : status.kind
      const delay = 'isDelayed' in status ? ' (delayed)' : ''
      return 'words' in status ? `${state}: ${status.words}${delay}` : state
    })
    .join(', ')
}

async function failureCode(work: Promise<unknown>): Promise<unknown> {
  return await work.catch((error: unknown) => error instanceof SchedulerFailure && error.code)
}

/** Successive listings of a Job, and the state of its task after each. */
const histories: readonly Readonly<Record<string, RegExp>>[] = [
  { 'out of memory': /^memory 137: .*OOMKilled/ },
  { running: /^running$/, evicted: /^lost -1: .*was evicted/ },
  { 'evicted and removed': /^lost -1: .*evicted, preempted or deleted/ },
  { 'evicted by the kubelet': /^lost -1: .*evicted.*exceeds the limit/ },
  { 'running before its deadline': /^running$/, 'deadline exceeded': /^walltime 143$/ },
  { 'no shell': /^lost -1: .*must contain \/bin\/sh/ },
  {
    unschedulable: /^queued: .*Insufficient cpu.*\(delayed\)$/,
    'pull failure': /^queued: cannot pull.*\(delayed\)$/,
  },
  { suspended: /^queued: .*suspended/, resumed: /^running$/, 'suspended again': /^lost -1: / },
  { 'resumed again': /^lost -1: .*never runs twice/ },
]

t("reports a task's states until its end, for each way in which a pod can end", async (ctx) => {
  const site = await replay(ctx)
  for (const history of histories) {
    assert.equal(await site.submit(), { ok: true, value: { localId: `gn-${tag}` } })
    for (const [name, expected] of Object.entries(history)) {
      assert.match(describe(await site.poll(name)), expected, name)
    }
    assert.equal(site.calls().includes('delete'), false)
    await site.reset()
  }
})

t('reports the exit code of each task of an array', async (ctx) => {
  const site = await replay(ctx, { count: 5 })
  await site.submit()
  const expected = 'exited 0, exited 0, exited 0, exited 7, exited 0'
  assert.equal(describe(await site.poll('array')), expected)
})

t('deletes a pod whose image cannot be pulled in time, and reports why', async (ctx) => {
  const site = await replay(ctx, { startTimeoutMs: 0 })
  await site.submit()
  await site.poll('pull failure')
  assert.match(site.calls(), /^delete pods$/m)
  site.respond('jobs,pods', section('listings', 'deleted'))
  assert.match(describe(await site.query()), /^lost -1: cannot pull the image.*absent/)
})

t(
  'a task stays queued while the quota is exhausted, but is reported lost if a policy forbids its pod',
  async (ctx) => {
    const site = await replay(ctx, { startTimeoutMs: 0 })
    await site.submit()
    site.setCapacity('quota exceeded')
    await site.driver.capacity(ctx.signal)
    assert.match(
      describe(await site.poll('quota exceeded')),
      /^queued: .*exceeded quota.*\(delayed\)$/,
    )
    assert.equal(site.calls().includes('delete'), false)
    site.setCapacity('pod forbidden')
    await site.driver.capacity(ctx.signal)
    await site.poll('pod forbidden')
    assert.match(site.calls(), /^delete pods$/m)
    assert.match(describe(await site.query()), /^lost -1: .*maximum cpu usage/)
  },
)

t('refuses a task that exceeds the quota without creating a Job', async (ctx) => {
  const site = await replay(ctx)
  site.setCapacity('quota exceeded')
  const outcome = await site.submit({ coresPerTask: 3 })
  assert.equal(outcome.ok || outcome.refusal.reason, 'tooLarge')
  assert.equal(site.calls().includes('create'), false)
})

t(
  'selects a GPU model by the value of the node label, and only if the nodes have that label',
  async (ctx) => {
    const site = await replay(ctx)
    for (const label of ['NVIDIA-A100-SXM4-80GB', undefined]) {
      site.respond('nodes', section('capacity', 'idle: nodes').replace('|\n', `|${label ?? ''}\n`))
      await site.driver.capacity(ctx.signal)
      await site.submit({ gpusPerTask: 1, gpuModel: 'a100' })
      assert.equal(/"nvidia.com\/gpu.product":"(.*?)"/.exec(site.manifest())?.[1], label)
      await site.reset()
    }
  },
)

t('a submission succeeds if its Kubernetes Job already exists', async (ctx) => {
  const site = await replay(ctx)
  site.fail('create', 'already exists')
  site.respond('jobs', section('errors', 'created'))
  assert.equal(await site.submit(), { ok: true, value: { localId: `gn-${tag}` } })
})

t('reports why the API server rejects a Job', async (ctx) => {
  const site = await replay(ctx)
  for (const [error, expected] of Object.entries({
    'too many jobs': /^full: .*exceeded quota/,
    'forbidden: create': /^refused: .*cannot create resource "jobs"/,
    invalid: /^refused: .*is invalid/,
  })) {
    site.fail('create', error)
    const outcome = await site.submit()
    assert.match(outcome.ok ? '' : `${outcome.refusal.reason}: ${outcome.refusal.words}`, expected)
    await site.reset()
  }
})

t(
  'reports API server failures as errors, without rejecting a submission or ending a task',
  async (ctx) => {
    const site = await replay(ctx)
    site.fail('create', 'down: create')
    site.fail('jobs', 'down: get')
    assert.equal(await failureCode(site.submit()), 'unreachable')
    for (const name of ['create', 'jobs']) site.recover(name)
    await site.submit()
    await site.poll('running')
    const codes = { down: 'unreachable', unauthorized: 'unreachable', forbidden: 'malformed' }
    for (const [error, code] of Object.entries(codes)) {
      site.fail('jobs,pods', `${error}: get`)
      assert.equal(await failureCode(site.query()), code, error)
    }
    site.recover('jobs,pods')
    assert.equal(describe(await site.query()), 'running')
  },
)

t('needs no permission to list nodes if there is a quota', async (ctx) => {
  const site = await replay(ctx)
  site.fail('nodes', 'forbidden: nodes')
  assert.match((await site.driver.capacity(ctx.signal)).reasons?.join() ?? '', /may not list nodes/)
  site.setCapacity('quota exceeded')
  assert.equal((await site.driver.capacity(ctx.signal)).coresTotal, 2)
  site.fail('nodes', 'down: nodes')
  assert.equal(await failureCode(site.driver.capacity(ctx.signal)), 'unreachable')
})
