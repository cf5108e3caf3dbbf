// Tests the secrets file, the ticket service and its client together [DATA-8] [DATA-9].

import { readdirSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { endpoints } from '../../../node/api/endpoints/table.ts'
import { openHttpClient } from '../../../node/data/client.ts'
import type { TicketSource } from '../../../node/data/interface.ts'
import { openTicketService } from '../../../node/home/ticket-service.ts'
import { openTicketClient } from '../../../node/host/data/ticket-client.ts'
import { storeTree } from '../../../node/staging/stored-tree.ts'
import { createLogger } from '../../../node/system/logger.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import type { JobId, SiteName, TrancheId } from '../../../protocol/base/ids.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { rangesOf } from '../../../protocol/base/ranges.ts'
import {
  dataListPath,
  encodeDataList,
  type Source,
} from '../../../protocol/rules/jobs/data/data-list.ts'
import type { Secret } from '../../../protocol/rules/jobs/data/secrets.ts'
import type { OutputWrite } from '../../../protocol/rules/jobs/data/tickets.ts'
import { inheritedListPath } from '../../../protocol/rules/jobs/data/uploads.ts'
import type { SignedJob } from '../../../protocol/rules/jobs/job.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import { openSpool } from '../staging/sites.ts'

const t = suite('tickets that give hosts temporary storage access')
const [home, host] = ['a.example', 'b.example'] as [SiteName, SiteName]
const [job, child] = ['1'.repeat(12), '2'.repeat(12)] as [JobId, JobId]
const tranche = { id: 'a'.repeat(16) as TrancheId, home }
const origin = 'https://s3.example'
const key = { access_key_id: 'id', secret_access_key: 'hidden', region: 'r' }
const s3: Secret = { kind: 's3', name: 's3', origin, ...key }
const source = (name: string | number, secret = 's3'): Source => ({
  url: `${origin}/lab/${name}`,
  size_bytes: 1,
  etag: '"e"',
  secret,
})
const use = (tickets: TicketSource, isRejected = false): Promise<string> =>
  tickets({ isRejected, signal: new AbortController().signal }).then(
    ({ url, headers }) => url + (headers['authorization'] ?? ''),
    (error: Error & { code: string }) => `${error.code}: ${error.message}`,
  )

/** Creates a home with an array job. Each task has one source, and the last task is not leased. */
async function openHome(ctx: Context, tasks = 3) {
  const directory = ctx.tmp()
  const store = await openSpool(ctx, { bytesMax: 2 ** 30 })
  const tables = new Map<string, Map<string, object>>()
  const put = (table: string, id: string, fields: object): void => {
    const rows = tables.get(table) ?? new Map<string, object>()
    tables.set(table, rows.set(id, { ...rows.get(id), ...fields }))
  }
  const storeList = async (path: string, sources: readonly (Source & { task?: number })[]) => {
    const entries = sources.map((one, at) => ({ kind: 'source' as const, path: `f${at}`, ...one }))
    const bytes = encodeDataList({ entries })
    const chunks = []
    for (let at = 0; at < bytes.length; at += limits.chunkBytes) {
      const chunk = bytes.subarray(at, at + limits.chunkBytes)
      chunks.push(sha256Hex(chunk))
      await store.put(sha256Hex(chunk), chunk)
    }
    const files = [{ path, executable: 0 as const, sizeBytes: bytes.length, chunks }]
    const tree = await storeTree(store, { files, directories: [] }, 'test')
    return { tree, list: sha256Hex(bytes) }
  }
  const numbers = Array.from({ length: tasks }, (_, task) => task)
  const sources = numbers.map((task) => ({ ...source(task), task }))
  const { tree, list } = await storeList(dataListPath, sources)
  const data = {
    list,
    origins: [origin],
    datasets: [],
    task_bytes_max: 1,
    out_to: { url: `${origin}/lab/out/`, secret: 's3' },
  }
  const client = openHttpClient({ policy: () => ({ from: [], never: [] }) })
  const logger = createLogger({
    level: 'error',
    readable: true,
    linesPerSecondMax: 1,
    sink: { write() {} },
  })
  const start = () => openTicketService({ site: home, directory, tables, store, client, logger })
  const state = { service: start(), from: host, requests: 0, failures: 0 }
  const tickets = openTicketClient({
    client,
    async request(_, message) {
      state.requests++
      if (state.failures-- > 0) throw new Error('no link')
      return await state.service.handle(state.from, message)
    },
  })
  ctx.after(() => tickets.stop())
  const leased = rangesOf(numbers.slice(0, -1))
  const live = { kind: 'live', leaseUntilEpochMs: Number.MAX_SAFE_INTEGER }
  put('homeTranches', tranche.id, {
    id: tranche.id,
    job,
    host,
    tasks: leased,
    open: leased,
    state: live,
  })
  const submit = async (
    secrets: readonly Secret[],
    { id = job, fields = {}, accepts = true } = {},
  ) => {
    const document = { key: 'ada', user: 'ada', array: 1, inputs: tree, data, ...fields }
    const signed = { id, sid: id, document } as unknown as SignedJob
    const admitted = await state.service.admit(signed, secrets, async () => {
      if (!accepts) return
      put('jobs', id, { id, sid: id, user: document.user, state: { kind: 'open' } })
      put('jobNotes', id, { document })
    })
    return admitted.ok ? 'admitted' : admitted.refusal.detail
  }
  const finish = (id: JobId): void => {
    put('jobs', id, { state: { kind: 'ended' } })
    state.service.release(id)
  }
  const read = (name: string | number, secret?: string) =>
    use(tickets.forSource(tranche, source(name, secret)))
  const secrets = join(directory, 'secrets')
  return { tables, state, put, storeList, start, tickets, submit, finish, read, secrets }
}

t("a job's secrets file is private, and exists only until the job ends", async (ctx) => {
  const { submit, finish, secrets, start, put, read } = await openHome(ctx)
  await submit([s3], { accepts: false })
  assert.equal(readdirSync(secrets), [])
  await submit([s3])
  assert.equal(
    [statSync(secrets).mode & 0o777, statSync(join(secrets, job)).mode & 0o777],
    [0o700, 0o600],
  )
  await submit([{ ...s3, access_key_id: 'replayed' }])
  assert.match(await read(0), /Credential=id%2F/)
  await submit([s3], { id: child })
  finish(child)
  assert.equal(readdirSync(secrets), [job])
  // A crash leaves the file of a finished job and a temporary file.
  put('jobs', job, { state: { kind: 'ended' } })
  writeFileSync(join(secrets, `.${child}.1234`), '')
  start()
  assert.equal(readdirSync(secrets), [])
})

t("one user's secrets cannot fill the data directory", async (ctx) => {
  const { submit, finish, state, start } = await openHome(ctx)
  const token = { kind: 'token', name: 'unused', origin, token: 't'.repeat(16_000) } as const
  const large = [s3, ...Array.from({ length: 360 }, () => token)]
  const idOf = (index: number) => String(index).padStart(12, '0') as JobId
  for (let index = 0; index < 11; index++) await submit(large, { id: idOf(index) })
  assert.match(await submit(large), /credentials of the open jobs of ada/)
  state.service = start()
  assert.match(await submit(large), /credentials of the open jobs of ada/)
  assert.equal(await submit(large, { id: child, fields: { user: 'bob' } }), 'admitted')
  finish(idOf(0))
  assert.equal(await submit(large), 'admitted')
})

t(
  'a job is rejected if the home lacks the credentials or permission to issue its tickets',
  async (ctx) => {
    const { submit } = await openHome(ctx)
    assert.match(await submit([]), /lab\/0 needs credentials/)
    assert.match(await submit([{ ...s3, origin: 'https://other.example' }]), /needs credentials/)
    const login = { name: 'r', origin, repository: 'a', username: 'u', password: 'p' }
    assert.match(
      await submit([s3, { kind: 'registry', ...login, realm: 'http://127.0.0.1:1/token' }]),
      /add http:\/\/127.0.0.1:1 to data.allow/,
    )
  },
)

t(
  "read tickets are issued only to the tranche's host, for its tasks' inputs, during its lease",
  async (ctx) => {
    const { submit, read, state, put } = await openHome(ctx)
    await submit([s3])
    assert.match(await read(1), /^https:\/\/s3.example\/lab\/1\?X-Amz-/)
    assert.match(await read(2), /^denied: .* not an input/)
    assert.match(await read(1, 'inherited'), /^denied/)
    state.from = home
    assert.match(await read(1), /^denied: .* not leased/)
    state.from = host
    put('homeTranches', tranche.id, { state: { kind: 'lapsed' }, adoption: { tasks: [] } })
    // While the tranche can be adopted, the host repeats its request.
    const [before, waiting] = [state.requests, read(1)]
    await eventually(() => state.requests > before + 1)
    put('homeTranches', tranche.id, { state: { kind: 'lapsed' }, adoption: undefined })
    assert.match(await waiting, /^denied: .* not leased/)
  },
)

t(
  'a host gets write tickets only for paths in the output directories of its unfinished tasks',
  async (ctx) => {
    const { submit, tickets, put } = await openHome(ctx)
    await submit([s3])
    const write = (change: Partial<OutputWrite>) =>
      use(tickets.forOutput(tranche, { task: 0, path: 'a', operation: 'put', ...change }, ''))
    assert.match(await write({}), /X-Amz-Signature/)
    assert.match(
      await write({ operation: 'upload_part', upload_id: 'u&x', part: 2 }),
      /partNumber=2&uploadId=u%26x&/,
    )
    for (const change of [
      { task: 2 },
      { path: '../1/a' },
      { operation: 'abort_multipart' as const },
    ]) {
      assert.match(await write(change), /^denied/)
    }
    put('homeTranches', tranche.id, { open: rangesOf([1]) })
    assert.match(await write({}), /^denied/)
  },
)

t(
  'a host requests tickets in batches, caches and renews them, and retries if the home is unreachable',
  async (ctx) => {
    const { submit, tickets, state } = await openHome(ctx, 1_001)
    await submit([s3])
    const all = Array.from({ length: 1_000 }, (_, task) => tickets.forSource(tranche, source(task)))
    for (const one of [...all, ...all]) assert.match(await use(one), /Signature/)
    assert.equal(state.requests, 2)
    state.failures = 1
    assert.match(await use(all[0]!, true), /Signature/)
    assert.equal(state.requests, 4)
  },
)

t('tickets that are too large for one response are split across several responses', async (ctx) => {
  const { submit, tickets, state } = await openHome(ctx, 101)
  await submit([{ kind: 'token', name: 's3', origin, token: 't'.repeat(16_000) }])
  const all = Array.from({ length: 100 }, (_, task) =>
    use(tickets.forSource(tranche, source(task))),
  )
  assert.ok((await Promise.all(all)).every((ticket) => ticket.includes('Bearer ttt')))
  assert.equal(state.requests, 2)
})

t(
  'after a restore from backup, a ticket is denied with a message that the credentials were lost',
  async (ctx) => {
    const after = await openHome(ctx)
    after.put('jobs', job, { id: job, state: { kind: 'open' } })
    await after.submit([])
    assert.match(await after.read(0), /^denied: .* backup.* submit the job again$/)
  },
)

t(
  "a dependent job of the same owner can read its parent's uploads after the parent has finished",
  async (ctx) => {
    const { submit, finish, put, storeList, read, secrets } = await openHome(ctx)
    await submit([s3])
    const fields = { data: undefined, inherits: 1, after: [{ kind: 'afterok', job }] }
    await submit([], {
      id: '3'.repeat(12) as JobId,
      fields: { ...fields, key: 'eve', user: 'eve' },
    })
    await submit([], { id: child, fields })
    finish(job)
    assert.equal(readdirSync(secrets), [child])
    const { tree } = await storeList(inheritedListPath, [source('out/0/a', 'inherited')])
    put('homeTranches', tranche.id, { job: child, inputs: { tree } })
    assert.match(await read('out/0/a', 'inherited'), /Signature/)
    // A checkpoint comes from a host, so a list in it grants nothing.
    put('homeTranches', tranche.id, { restarts: 1 })
    assert.match(await read('out/0/a', 'inherited'), /^denied/)
    assert.match(await submit([], { id: '4'.repeat(12) as JobId, fields }), /were deleted/)
  },
)

t('the console refuses to resubmit a job with remote data', async (ctx) => {
  const { submit, tables } = await openHome(ctx)
  await submit([s3])
  const again = endpoints.find(({ path }) => path === '/v1/view/jobs/:id/again')!
  const caller = { via: 'browser', viewer: { user: 'ada', key: 'ada', isAdmin: true } }
  const reply = await again.handle({ tables } as never, { id: job }, caller as never)
  assert.match(JSON.stringify(reply), /resubmit it with gridnode resubmit/)
})
