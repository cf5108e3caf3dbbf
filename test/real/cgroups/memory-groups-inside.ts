// Runs the embedded executor in a virtual machine, in a tree of control groups that is delegated to
// it, and prints the results as one line of JSON. `node memory-groups-inside.ts DIRECTORY TREE`

import { spawn } from 'node:child_process'
import { chownSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { EndedTask, LocalAccount } from '../../../node/scheduler/driver.ts'
import { EmbeddedDriver } from '../../../node/scheduler/embedded/driver.ts'
import { temporaryName } from '../../../node/scheduler/processes/sandbox.ts'

const [, , root = '', tree = ''] = process.argv
const never = new AbortController().signal
const nobody: LocalAccount = {
  name: 'nobody',
  uid: 65_534,
  gid: 65_534,
  groups: [65_534],
  home: '/nonexistent',
}
let made = 0

async function open(sandboxed: boolean): Promise<EmbeddedDriver> {
  const driver = new EmbeddedDriver({
    stateDirectory: join(root, 'state'),
    cores: 1,
    memoryBytes: 2 ** 30,
    walltimeSecondsMax: 3_600,
    // Memory is not sampled during this run, so only the kernel can kill a task for its memory use.
    speedPermille: 1_000,
    sampleMs: 3_600_000,
    graceSeconds: 1,
    limits: { processesMax: 100, openFilesMax: 1_000 },
    ...(sandboxed && { sandbox: { kind: 'bubblewrap', hide: [], show: [], network: true } }),
  })
  await driver.start()
  return driver
}

async function submit(
  driver: EmbeddedDriver,
  script: string,
  account?: LocalAccount,
): Promise<{ tag: string; directory: string }> {
  const tag = (++made).toString(16).padStart(16, '0')
  const directory = join(root, tag)
  mkdirSync(join(directory, temporaryName), { recursive: true })
  for (const path of account ? ['', '.gridnode', temporaryName] : []) {
    chownSync(join(directory, path), nobody.uid, nobody.gid)
  }
  const outcome = await driver.submit(
    {
      tag,
      jobName: 'x',
      tasks: [{ taskIndex: 0, directory }],
      environment: {},
      command: ['sh', '-c', script],
      ...(account && { account }),
      resources: { coresPerTask: 1, memoryBytesPerTask: 2 ** 26, walltimeSeconds: 3_000 },
    },
    never,
  )
  if (!outcome.ok) throw new Error(outcome.refusal.words)
  return { tag, directory }
}

async function until(fn: () => unknown): Promise<void> {
  while (!(await fn())) await delay(50)
}

async function end(driver: EmbeddedDriver, tag: string): Promise<EndedTask> {
  for (;;) {
    const seen = (await driver.query(never)).find((one) => one.tag === tag)
    if (seen?.status.kind === 'ended') return seen.status
    await delay(50)
  }
}

const outputOf = (directory: string): string =>
  readFileSync(join(directory, '.gridnode/stdout'), 'utf8').trim()
const groups = (): string[] =>
  readdirSync(tree, { withFileTypes: true })
    .filter((entry) => entry.isDirectory())
    .map(({ name }) => name)

// A group left by an earlier daemon, with a process in it.
mkdirSync(join(tree, 'left.0'))
const left = spawn('sleep', ['1000'])
writeFileSync(join(tree, 'left.0/cgroup.procs'), String(left.pid))

const first = await open(false)
const large = await submit(first, 'head -c 200000000 /dev/zero | tail -c 199999999 | wc -c')
const killed = await end(first, large.tag)
const small = await submit(
  first,
  'grep site /proc/self/cgroup; ' + 'setsid sleep 1000 & echo $! >pid',
)
const within = await end(first, small.tag)
const escaped = Number(readFileSync(join(small.directory, 'pid'), 'utf8'))
await until(() => !existsSync(`/proc/${escaped}`) && groups().length === 1)
const afterwards = groups()

// Starts at most 120 processes, even if no limit applies.
const many = await submit(first, 'i=0; while [ $((i += 1)) -le 120 ]; do sleep 300 & echo; done')
await end(first, many.tag)
const begun = readFileSync(join(many.directory, '.gridnode/stdout'), 'utf8').length
const counts = first.isolation?.processesMax

const long = await submit(
  first,
  'while [ ! -e go ]; do sleep 0.1; done; ' +
    'head -c 200000000 /dev/zero | tail -c 199999999 | wc -c',
)
await until(() => existsSync(join(long.directory, '.gridnode/stdout')))
await first.stop()
const second = await open(true)
writeFileSync(join(long.directory, 'go'), '')
const adopted = await end(second, long.tag)

const leaving: string[] = []
for (const account of [undefined, nobody]) {
  const { tag, directory } = await submit(
    second,
    `echo 0 >${tree}/cgroup.procs || echo refused; ` + 'sed -n s,.*/site/,,p /proc/self/cgroup',
    account,
  )
  await end(second, tag)
  leaving.push(outputOf(directory).replace(tag, 'own'))
}
await until(() => groups().length === 1)
await second.stop()

console.log(
  `\nRESULT ${JSON.stringify({
    killed,
    within,
    where: outputOf(small.directory),
    small: small.tag,
    afterwards,
    adopted,
    leaving,
    begun,
    counts,
  })}`,
)
process.exit()
