// Checks which sites a gateway site uses, and that files stay inside a task's directory.

import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { usableSites, whyUnusable } from '../../../../node/scheduler/federation/capacity.ts'
import { Client } from '../../../../node/scheduler/federation/client.ts'
import { uploadInputs } from '../../../../node/scheduler/federation/inputs.ts'
import type { Detail, Offer } from '../../../../node/scheduler/federation/responses.ts'
import { copyResults } from '../../../../node/scheduler/federation/results.ts'
import type { RouteRequest } from '../../../../protocol/api/route-request.ts'
import { assert, suite } from '../../../harness.ts'
import { never } from '../../../suites/driver-rig.ts'

const t = suite('driver that forwards to another federation')

/** Returns the responses that a test specifies, as a dishonest site could. */
class ScriptedClient extends Client {
  readonly #respond: (call: RouteRequest) => unknown

  constructor(respond: (call: RouteRequest) => unknown) {
    super('')
    this.#respond = respond
  }

  protected override async *send(call: RouteRequest): AsyncGenerator<Buffer, void, undefined> {
    yield Buffer.from(JSON.stringify(this.#respond(call)))
  }
}

function offer(site: string, more: Partial<Offer> = {}): Offer {
  const limits = { coresPerTaskMax: 4, memoryMibPerTaskMax: 64, walltimeSecondsMax: 60 }
  const load = { coresFree: 4, memoryMibFree: 64, gpusFree: 0, tasksQueued: 0, tasksRunning: 0 }
  const size = { coresTotal: 4, memoryMibTotal: 64, gpusTotal: 0 }
  const terms = { scheduler: 'slurm', up: true, askedCoreHour: 2n, attributes: {} }
  return { site, ...limits, ...load, ...size, ...terms, ...more }
}

t(
  '[FED-1] [FED-3] skips sites that themselves forward jobs, lack task isolation or are too expensive',
  () => {
    const offers = [
      offer('gateway', { scheduler: 'federation' }),
      offer('unisolated', { attributes: { no_guests: 'no sandbox' } }),
      offer('expensive', { askedCoreHour: 3n }),
      offer('cluster'),
    ]
    const sites = usableSites(offers, 2n)
    assert.equal(sites, [offer('cluster')])
    const token = { scope: 'all', spent: 0n, budget: 1n }
    assert.equal(whyUnusable('u@b', token, { isOwn: false, sites }), undefined)
    assert.match(whyUnusable('u@b', token, { isOwn: true, sites }) ?? '', /own federation/)
    assert.match(
      whyUnusable('u@b', { ...token, spent: 1n }, { isOwn: false, sites }) ?? '',
      /spent/,
    )
  },
)

t(
  "[FED-3] a symbolic link among the inputs is sent as a link, without its target's content",
  async (ctx) => {
    const [directory, secret] = [ctx.tmp(), join(ctx.tmp(), 'token')]
    writeFileSync(secret, 'confidential')
    symlinkSync(secret, join(directory, 'link'))
    let sent = ''
    const client = new ScriptedClient(({ body }) => {
      if (body instanceof Uint8Array) sent += Buffer.from(body).toString()
      return { missing: (body as { hashes?: string[] }).hashes, treeHash: '' }
    })
    const task = { taskIndex: 0, directory }
    const resources = { coresPerTask: 1, memoryBytesPerTask: 1, walltimeSeconds: 1 }
    const job = { tag: '0'.repeat(16), jobName: 'job', command: ['true'], environment: {} }
    await uploadInputs(client, { ...job, tasks: [task], resources }, task, never)
    assert.equal(
      [sent.includes(`ln -sn -- ${secret} link`), sent.includes('confidential')],
      [true, false],
    )
  },
)

t(
  "[FED-3] results are written only inside the task's directory, and only within the size limit",
  async (ctx) => {
    const root = ctx.tmp()
    const [directory, outside] = [join(root, 'task'), join(root, 'outside')]
    for (const path of [join(directory, '.gridnode'), outside]) mkdirSync(path, { recursive: true })
    symlinkSync(outside, join(directory, 'link'))
    const files = ['task/../outside/a', '../outside/b', 'task/link/c', 'task/.gridnode/script'].map(
      (path) => ({ path, sizeBytes: 1, executable: false }),
    )
    const client = new ScriptedClient(({ route }) => (route.endsWith('/results') ? files : 7))
    const copy = { client, job: 'ab'.repeat(6), directory, signal: never }
    const tasks = { running: 0, returning: 0 }
    const detail: Detail = { job: copy.job, name: '', state: 'done', note: '', tasks, taskRows: [] }
    assert.equal(await copyResults({ ...copy, bytesMax: 0 }, detail, false), false)
    assert.match(readFileSync(join(directory, '.gridnode/stderr'), 'utf8'), /exceed/)
    assert.equal(await copyResults({ ...copy, bytesMax: 1 }, detail, false), true)
    assert.equal(readFileSync(join(directory, 'link/c'), 'utf8'), '7')
    assert.equal(
      [readdirSync(outside), existsSync(join(directory, '.gridnode/script'))],
      [[], false],
    )
  },
)

t('a token file that other accounts can read is not used', async (ctx) => {
  const path = join(ctx.tmp(), 'token')
  writeFileSync(path, 'gnt1.x')
  chmodSync(path, 0o640)
  await assert.rejects(() => new Client(path).account(), /run chmod 600/)
})
