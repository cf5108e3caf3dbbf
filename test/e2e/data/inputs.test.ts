// Tests inputs by URL, per-task inputs, data sets and read-only local files, through the command
// line, real daemons and nginx. b.example runs tasks in the sandbox, c.example without one.

import { mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { JobDetail } from '../../../protocol/api/jobs.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { startFileServer, type FileServer } from '../../real/data/file-server.ts'
import { randomBytes } from '../../seed.ts'
import { gridnodeAs } from '../command.ts'
import { verifyLedgers, ended, openFederation, type Federation } from '../federation.ts'
import { logOf, resultsOf, sha256 } from '../jobs.ts'
import type { Site } from '../site.ts'

const t = suite('inputs from URLs and data sets')
const MiB = 2 ** 20
/** Defines `sum FILE...`, which prints what `plant` returns. Hashing entire files takes long. */
const sum = 'sum() { for f; do echo "$(tail -c 1000 "$f" | sha256sum | cut -c-64)  $f"; done; }'
let federation: Federation
let server: FileServer
let [folder, dataset] = ['', '']
let home: Site, sandboxed: Site, open: Site

t.before(async (ctx) => {
  server = await startFileServer(ctx)
  ;[folder, dataset] = [ctx.tmp(), ctx.tmp()]
  const from = { 'data.allow': `["${server.origin}"]` }
  const genomes = { 'dataset.genomes.path': `"${dataset}"` }
  federation = await openFederation(ctx, {
    sites: [
      { name: 'a.example', cores: 1 },
      {
        name: 'b.example',
        cores: 4,
        set: { ...from, ...genomes, 'scheduler.sandbox': '"bubblewrap"' },
      },
      { name: 'c.example', cores: 4, set: { ...from, 'data.cache_max': '"8MiB"' } },
    ],
  })
  ;[home, sandboxed, open] = federation.sites as [Site, Site, Site]
})

/** Creates a file of random bytes and returns the SHA-256 of its last 1,000 bytes. */
function plant(directory: string, path: string, sizeBytes: number): string {
  const bytes = randomBytes(sizeBytes)
  mkdirSync(dirname(join(directory, path)), { recursive: true })
  writeFileSync(join(directory, path), bytes)
  return sha256(bytes.subarray(-1_000))
}

/** Runs a command at the home and returns the job id that it prints. */
async function command(...words: string[]): Promise<string> {
  const { code, out, err } = await gridnodeAs(home, words, { user: 'ada', folder })
  assert.equal(code, 0, err)
  return /[0-9a-f]{12}/.exec(out)![0]
}

/** @param options separated by spaces; `@` stands for the origin of the file server */
function submit(options: string, script: string): Promise<string> {
  const words = `-m 64MiB -t 2m --budget 5000 ${options}`.replaceAll('@', server.origin).split(' ')
  return command('submit', ...words, '--', 'sh', '-c', `${sum}; ${script}`)
}

async function succeeded(job: string): Promise<JobDetail> {
  const detail = await ended(home, job)
  assert.equal(detail.state, 'done', JSON.stringify([detail.taskRows, detail.failures]))
  return detail
}

/** Counts all writes of a daemon, to files and to sockets. */
function bytesWritten(site: Site): number {
  return Number(/^wchar: (\d+)$/m.exec(readFileSync(`/proc/${site.pid()}/io`, 'utf8'))?.[1])
}

/** Returns the bytes that the server has sent of a directory, except for the pins of `submit`. */
function bytesServed(directory: string): number {
  return server
    .requests()
    .filter(({ path, bytesSent }) => path.startsWith(`/${directory}/`) && bytesSent > 1)
    .reduce((sum, { bytesSent }) => sum + bytesSent, 0)
}

async function cleanedUp(site: Site): Promise<void> {
  const jobs = join(site.directory, 'spool')
  const left = (): string[] => [...readdirSync(jobs), ...readdirSync(join(jobs, 'cache', 'owners'))]
  await eventually(() => left().join() === 'cache', { what: 'only the unused cache remains' })
}

function assertAtMost(what: string, bytes: number, mebibytesMax: number): void {
  const text = `${what} wrote ${(bytes / MiB).toFixed(2)} MiB`
  assert.ok(bytes <= mebibytesMax * MiB, text)
}

t(
  'the host downloads each URL once, bypassing the home, and reuses it for a later job',
  async () => {
    const common = plant(server.root, 'big/ref', 16 * MiB)
    const parts = [0, 1, 2, 3].map((task) => plant(server.root, `big/part-${task}`, 16 * MiB))
    const options = '--sites b.example -a 0-3 --in @/big/ref --in @/big/part-{task}'
    const [homeBefore, hostBefore] = [bytesWritten(home), bytesWritten(sandboxed)]
    const job = await submit(options, 'sum *')
    const { unreturned } = await succeeded(job)
    assertAtMost('the host', bytesWritten(sandboxed) - hostBefore, 90)
    assertAtMost('the home', bytesWritten(home) - homeBefore, 1)
    for (const [task, part] of parts.entries()) {
      assert.equal(await logOf(home, job, { task }), `${part}  part-${task}\n${common}  ref\n`)
    }
    assert.equal(unreturned, undefined, 'a link to a source is not an unreturned file')
    await cleanedUp(sandboxed)
    await succeeded(await submit(options, 'test -s ref'))
    assert.equal(bytesServed('big'), 80 * MiB)
  },
)

t(
  'tasks share one copy of a read-only input, and get their own copies of other inputs',
  async () => {
    const common = plant(folder, 'shared/ref', 32 * MiB)
    plant(folder, 'own', 2 * MiB)
    const options = '--sites b.example -a 0-3 --in shared,readonly --in own --out **'
    const before = bytesWritten(sandboxed)
    const job = await submit(options, 'sum shared/ref && echo changed >own')
    const { unreturned } = await succeeded(job)
    assertAtMost('the host', bytesWritten(sandboxed) - before, 49)
    assert.equal(await logOf(home, job, { task: 3 }), `${common}  shared/ref\n`)
    const names = (await resultsOf(home, job)).map(({ path }) => path.split('/').at(-1))
    assert.equal([new Set(names), unreturned], [new Set(['own', 'stdout', 'stderr']), undefined])
  },
)

t("a read-only input too large for the host's cache is copied instead of linked", async () => {
  plant(folder, 'large', 9 * MiB)
  await succeeded(
    await submit('--sites c.example --in large,readonly', 'test -s large -a ! -h large'),
  )
})

t(
  'each --each file is transferred to only one site, and is visible only to its own task',
  async () => {
    const names = Array.from({ length: 8 }, (_, task) => `reads/${task} 's.fq`)
    const hashes = names.map((name) => plant(folder, name, 4 * MiB))
    const before = bytesWritten(home)
    const script = 'find . -name "*.fq" -o -name "*.json" | wc -l; sum "$GRIDNODE_INPUT"'
    const job = await submit('--place remote --policy soonest --hold --each reads/*.fq', script)
    const uploaded = bytesWritten(home)
    await command('release', job)
    const { taskRows } = await succeeded(job)
    assert.equal(new Set(taskRows.map(({ site }) => site)).size, 2)
    assert.ok(uploaded - before >= 32 * MiB)
    assertAtMost('the home', bytesWritten(home) - uploaded, 34)
    for (const [task, hash] of hashes.entries()) {
      assert.match(await logOf(home, job, { task }), new RegExp(`^1\n${hash}  .*${task} 's.fq\n$`))
    }
  },
)

t('a task that tries to modify a cached input cannot corrupt it for later tasks', async () => {
  const hash = plant(server.root, 'fixed/ref', 1_000)
  const change = 'chmod u+w ref; echo x >>ref; rm -f "$(readlink ref)"; ls ../../cache/files; true'
  const job = await submit('--sites b.example --in @/fixed/ref', `${change}; sum ref`)
  await succeeded(job)
  assert.equal(await logOf(home, job), `${hash}  ref\n`)
  // Without a sandbox or a job account, a task has the daemon's rights. The cache notices a change.
  await succeeded(await submit('--sites c.example --in @/fixed/ref', change))
  const next = await submit('--sites c.example --in @/fixed/ref', 'sum ref')
  await succeeded(next)
  assert.equal(await logOf(home, next), `${hash}  ref\n`)
})

t('a changed or missing input URL fails only the tasks that use it, at no cost', async () => {
  for (const task of [0, 1, 2, 3]) plant(server.root, `moving/part-${task}`, 1_000)
  const options = '--place remote --hold --in @/moving/part-{task}'
  const [some, all] = [
    await submit(`-a 0-3 ${options}`, 'true'),
    await submit(`-a 1 ${options}`, 'true'),
  ]
  plant(server.root, 'moving/part-1', 1_001)
  rmSync(join(server.root, 'moving/part-2'))
  await command('release', some, all)
  const rows = (await ended(home, some)).taskRows.toSorted((a, b) => a.task - b.task)
  assert.equal(
    rows.map(({ reason, state }) => reason ?? state),
    ['done', 'source_failed', 'source_failed', 'done'],
  )
  assert.match(rows[1]!.detail!, /part-1 has changed since the job was submitted; submit it again/)
  assert.match(rows[2]!.detail!, /part-2: .*404 Not Found/)
  const { state, spent } = await ended(home, all)
  assert.equal([state, spent], ['failed', '0'])
})

t(
  'a data set is read-only in a task, and a symlink that points outside the data set is rejected',
  async () => {
    const hash = plant(dataset, 'hg38/index', 1_000)
    symlinkSync(folder, join(dataset, 'outside'))
    const script = '! touch ref/new 2>/dev/null && sum ref/index'
    const job = await submit('--in data:genomes/hg38=ref --out **', script)
    assert.equal((await succeeded(job)).unreturned, undefined)
    assert.equal(await logOf(home, job), `${hash}  ref/index\n`)
    assert.equal((await resultsOf(home, job)).length, 2, 'only the streams are returned')
    const [row] = (await ended(home, await submit('--in data:genomes/outside', 'true'))).taskRows
    assert.match(row!.detail!, /the data set genomes of b.example does not contain outside/)
  },
)

t('a requeued task and a dependent job both see their URL and read-only inputs', async () => {
  const hashes = [plant(server.root, 'again/ref', 1_000), plant(folder, 'table', MiB)]
  const script = `#!/bin/sh
#SBATCH -t 2 --mem=64 --requeue
[ -e state ] || { echo saved >state; scontrol requeue "$SLURM_JOB_ID"; sleep 100; }
${sum}; cat state; sum ref table
`
  writeFileSync(join(folder, 'job.sh'), script)
  const options = `--sites b.example --in ${server.origin}/again/ref --in table,readonly`.split(' ')
  const first = await command('submit', ...options, 'job.sh')
  const second = await command('submit', ...options, '--after', `afterok:${first}`, 'job.sh')
  const restarts = []
  for (const job of [first, second]) {
    restarts.push((await succeeded(job)).taskRows[0]!.restarts)
    assert.equal(await logOf(home, job), `saved\n${hashes[0]}  ref\n${hashes[1]}  table\n`)
  }
  assert.equal(restarts, [1, undefined])
})

t('the hosts retain no job files except the input cache, and the ledgers verify', async () => {
  await cleanedUp(sandboxed)
  await cleanedUp(open)
  await verifyLedgers(federation)
})
