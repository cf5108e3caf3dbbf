// Measures what large inputs and results cost, from gridnode's sbatch at the home to a job at a
// Slurm host with job accounts. Each part has a new campus, so the disk holds three copies at most.
//
//   GRIDNODE_BENCH_SIZES   default: 2GiB,20GiB
//   GRIDNODE_BENCH_PARTS   default: directory,share,result

import { execFileSync } from 'node:child_process'
import { mkdtempDisposableSync } from 'node:fs'
import { loadavg, tmpdir } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { quietMs } from '../../../node/packing/file-version.ts'
import { formatBytes, parseBytes } from '../../../protocol/base/units.ts'
import { openCampus, type CampusSite, type User } from '../../campus/campus.ts'
import { assert, type Context } from '../../harness.ts'
import { benchContext } from '../context.ts'
import { median, printRows, seconds, type Figure } from '../results.ts'
import { combine, receivedBytesOf, runCounted, usageOf, type Usage } from './machine-usage.ts'
import { openSsh, type Ssh } from './ssh.ts'

type Row = readonly [name: string, goal: string, measured: string]
type Cost = Readonly<Record<'home' | 'host', Usage>> & { readonly seconds: number }

interface Setup {
  readonly sizeBytes: number
  readonly home: CampusSite
  readonly host: CampusSite
  readonly ada: User
  readonly ssh: Ssh
  /** The cost of a job without data. */
  readonly plain: Cost
  /** Runs a script in ~/work at the host, and waits until its results are back. */
  readonly job: (script: string) => Promise<Cost>
}

const parts = { directory: directoryRows, share: shareRows, result: resultRows }
const files = 4
const statusGapMs = 200
const idleSamples = 11

export async function figures(): Promise<Figure[]> {
  const listed = (name: string, all: string): string[] => (process.env[name] ?? all).split(',')
  for (const size of listed('GRIDNODE_BENCH_SIZES', '2GiB,20GiB')) {
    const sizeBytes = parseBytes(size)
    assert.ok(sizeBytes, `invalid size: ${size}`)
    for (const part of listed('GRIDNODE_BENCH_PARTS', Object.keys(parts).join())) {
      const ctx = benchContext()
      try {
        const rows = await parts[part as keyof typeof parts](await setUp(ctx, sizeBytes))
        printRows([
          [`${size}, load average ${loadavg()[0]!.toFixed(1)}`, 'goal', 'measured'],
          ...rows,
        ])
      } finally {
        await ctx.end()
      }
    }
  }
  return []
}

async function setUp(ctx: Context, sizeBytes: number): Promise<Setup> {
  const set = { 'log.level': '"info"' }
  const campus = await openCampus(ctx, { sites: { embedded: {}, slurm: {} }, inPlace: true, set })
  const [home, host] = [campus.site('embedded'), campus.site('slurm')]
  const end = ({ id }: CampusSite) => ({
    address: campus.network.listen(id).split('/')[2]!,
    within: campus.network.within(id),
  })
  const ssh = await openSsh(ctx, { ends: [end(home), end(host)] })
  const ada = home.user('ada')
  const job = async (script: string): Promise<Cost> => {
    ada.write('work/job.sh', `#!/bin/bash\n#SBATCH -t 10\n${script}\n`)
    const [before, sinceMs] = [{ home: usageOf(home), host: usageOf(host) }, performance.now()]
    const submit = 'sbatch -W job.sh || ! tail slurm-*.out'
    const command = await runCounted(ada, submit, { cwd: 'work', compat: 'slurm', host })
    return {
      seconds: (performance.now() - sinceMs) / 1_000,
      home: combine(combine(usageOf(home), -1, before.home), 1, command),
      host: combine(usageOf(host), -1, before.host),
    }
  }
  // A user's first job creates a key, and a site's first job reads the login environment.
  await job('true')
  return { sizeBytes, home, host, ada, ssh, job, plain: await job('true') }
}

async function directoryRows(setup: Setup): Promise<Row[]> {
  const { sizeBytes, ada, job, plain } = setup
  const rsync = await rsyncCpuSeconds(setup)
  await createData(setup, 'work/data')
  // Like rsync, the first job does not read the data.
  const first = await job('head -c 16 data/* >first')
  const later = await job('cksum data/* >sums')
  assert.equal(ada.read('work/sums'), await ada.run('cksum data/*', { cwd: 'work' }))
  ada.write('work/data/added', 'new\n')
  const added = await job('cat data/added')
  const cpu = ({ home, host }: Cost): number => home.cpuSeconds + host.cpuSeconds
  const perGib = (time: number): string => `${((time * 2 ** 30) / sizeBytes).toFixed(2)} s`
  const mainThreads = first.home.mainThreadSeconds + first.host.mainThreadSeconds
  return [
    ...writtenRows(setup, "job's directory", { first, later, added }),
    [
      'CPU time per GiB, against rsync over ssh',
      '1.5',
      `${(cpu(first) / rsync).toFixed(2)} (${perGib(cpu(first))}, ${perGib(rsync)})`,
    ],
    ["  share of the daemons' main threads", '0.1', (mainThreads / cpu(first)).toFixed(2)],
    ...(['home', 'host'] as const).map((site): Row => {
      const { cpuSeconds: all, daemonSeconds: daemon, mainThreadSeconds: main } = first[site]
      const times = [main, daemon - main, all - daemon].map(perGib)
      return [`  ${site}: main thread, other threads, other processes`, '', times.join(', ')]
    }),
    [
      'a job without data: CPU time, of which main threads',
      '',
      [cpu(plain), plain.home.mainThreadSeconds + plain.host.mainThreadSeconds]
        .map((time) => `${time.toFixed(2)} s`)
        .join(', '),
    ],
    ['  read and written at the home', '', readAndWritten(plain.home)],
  ]
}

/** The probes of `status` cost CPU time, so they run in this part. */
async function shareRows(setup: Setup): Promise<Row[]> {
  const { sizeBytes, ada, host, job } = setup
  const data = `${ada.home}/data`
  await createData(setup, data)
  const share = `#GRID --share ${data},readonly\n`
  const idle = await probeStatus(setup, (samples) => samples === idleSamples)
  const endBytes = receivedBytesOf(host) + sizeBytes
  let hasEnded = false
  const [first, busy] = await Promise.all([
    job(`${share}head -c 16 ${data}/* >first`).finally(() => (hasEnded = true)),
    probeStatus(setup, () => hasEnded || receivedBytesOf(host) >= endBytes),
  ])
  const later = await job(`${share}cksum ${data}/* >sums`)
  assert.equal(ada.read('work/sums'), await ada.run(`cksum ${data}/*`))
  ada.write(`${data}/added`, 'new\n')
  const added = await job(`${share}cat ${data}/added`)
  const slowdown = (kind: 'command' | 'request'): string => {
    const [during, before] = [median(busy[kind]), median(idle[kind])]
    const times = [during, before, Math.max(...busy[kind])].map((ms) => `${ms.toFixed(1)} ms`)
    return `${(during / before).toFixed(2)} (${times[0]}, ${times[1]}; at most ${times[2]})`
  }
  return [
    ...writtenRows(setup, '--share DIR,readonly', { first, later, added }),
    ['`gridnode status` during a transfer, against an idle daemon', '1.5', slowdown('command')],
    ['  its request alone', '', slowdown('request')],
  ]
}

async function resultRows({ sizeBytes, ada, job }: Setup): Promise<Row[]> {
  const resultBytes = sizeBytes / files
  const step = await job(`${noise(resultBytes, 0)} >result`)
  const next = await job('cksum result >sums')
  assert.equal(ada.read('work/sums'), await ada.run('cksum result', { cwd: 'work' }))
  const perByte = (bytes: number): string => (bytes / resultBytes).toFixed(3)
  return [
    [`a result of ${formatBytes(resultBytes)} that the next step reads, per byte`, '', ''],
    ['  sent back to the host', '0', perByte(next.host.receivedBytes)],
    ['  written at the host', '1', perByte(step.host.writtenBytes + next.host.writtenBytes)],
    ['  read at the home for the next step', '', perByte(next.home.readBytes)],
  ]
}

function writtenRows(
  { sizeBytes }: Setup,
  title: string,
  { first, later, added }: Readonly<Record<'first' | 'later' | 'added', Cost>>,
): Row[] {
  assert.ok(first.host.receivedBytes >= sizeBytes, 'the data was not sent')
  const perByte = ({ host }: Cost): string => (host.writtenBytes / sizeBytes).toFixed(3)
  const durations = [first, later, added].map((cost) => `${cost.seconds.toFixed(1)} s`)
  return [
    [title, '', ''],
    ['  written at the host by the first job, per byte', '1.1', perByte(first)],
    ['  written by a later job that only reads it', '0.01', perByte(later)],
    ['  read and written at the home for that job', '', readAndWritten(later.home)],
    [
      '  read and written at the home after a file is added',
      'that file',
      readAndWritten(added.home),
    ],
    ['  duration of these three jobs', '', durations.join(', ')],
  ]
}

function readAndWritten({ readBytes, writtenBytes }: Usage): string {
  return `${formatBytes(readBytes)}, ${formatBytes(writtenBytes)}`
}

/** Returns response times in milliseconds. */
async function probeStatus({ home }: Setup, isDone: (samples: number) => boolean) {
  const times = { command: [] as number[], request: [] as number[] }
  const timed = 'TIMEFORMAT=%R; { time gridnode status &>/dev/null; } 2>&1'
  while (!isDone(times.command.length)) {
    times.command.push(1_000 * Number(await home.user('ada').run(timed)))
    await sleep(statusGapMs)
    times.request.push(1_000 * (await seconds(() => home.client.get('/v1/jobs'))))
  }
  return times
}

async function rsyncCpuSeconds({ ssh, sizeBytes }: Setup): Promise<number> {
  using scratch = mkdtempDisposableSync(`${tmpdir()}/gridnode-bench-`)
  execFileSync('sh', ['-c', `${dataScript(sizeBytes, 'data')} && sync -f .`], { cwd: scratch.path })
  return await ssh.cpuSecondsOfSync(`${scratch.path}/data`, `${scratch.path}/copy`)
}

async function createData({ ada, sizeBytes }: Setup, directory: string): Promise<void> {
  await ada.run(dataScript(sizeBytes, directory))
  execFileSync('sync', ['-f', ada.path(directory)])
  await sleep(quietMs)
}

function dataScript(sizeBytes: number, directory: string): string {
  const write = (_: unknown, at: number): string =>
    `${noise(sizeBytes / files, at)} >${directory}/${at}.bin`
  return [`mkdir ${directory}`, ...Array.from({ length: files }, write)].join(' && ')
}

/** Returns a command that prints incompressible data. */
function noise(bytes: number, seed: number): string {
  const key = String(seed).padStart(32, '0')
  return `head -c ${bytes} /dev/zero | openssl enc -aes-128-ctr -K ${key} -iv ${key}`
}
