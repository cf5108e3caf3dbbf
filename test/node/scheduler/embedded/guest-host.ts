// Acts as a host with local services, in the namespaces that guests.test.ts creates. It runs tasks
// one after another, and prints what they and the services have seen.
// `node guest-host.ts PLAN.json`

import { execFile } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer, type ListenOptions } from 'node:net'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { EndedTask, Isolation, Submission } from '../../../../node/scheduler/driver.ts'
import { EmbeddedDriver } from '../../../../node/scheduler/embedded/driver.ts'

export interface GuestTask extends Pick<Submission, 'guest' | 'mayConnect' | 'seenAt'> {
  readonly script: string
  /** Runs as a session in the task, which must then wait for the file `entered`. */
  readonly session?: string
}

export interface HostPlan {
  readonly root: string
  readonly show: readonly string[]
  readonly tasks: readonly GuestTask[]
}

export interface HostReport {
  readonly isolation: Isolation | undefined
  readonly tasks: readonly { readonly ended: EndedTask; readonly output: string }[]
  /** The services that a task has reached. */
  readonly reached: readonly string[]
}

const { root, show, tasks } = JSON.parse(readFileSync(process.argv[2]!, 'utf8')) as HostPlan
const never = new AbortController().signal
const reached = new Set<string>()

const services: Record<string, ListenOptions> = {
  loopback: { host: '127.0.0.1', port: 8_170 },
  abstract: { path: '\0host-service' },
  session: { path: '/run/user/mock/bus' },
  system: { path: '/run/service/socket' },
  remote: { host: '198.51.100.7', port: 8_171 },
  linkLocal: { host: '169.254.7.7', port: 8_171 },
}
for (const [name, address] of Object.entries(services)) {
  const server = createServer((socket) => {
    reached.add(name)
    socket.on('error', () => undefined).end(name)
  })
  await once(server.listen(address), 'listening')
}
const datagrams = createSocket('udp4', () => reached.add('datagrams'))
await once(datagrams.bind(8_170, '127.0.0.1'), 'listening')
// Answers every query with the address of the remote service.
const resolver = createSocket('udp4', (query, { port, address }) => {
  const answer = Buffer.from('c00c000100010000003c0004c6336407', 'hex')
  const header = Buffer.from('81800001000100000000', 'hex')
  reached.add('resolver')
  resolver.send([query.subarray(0, 2), header, query.subarray(12), answer], port, address)
})
await once(resolver.bind(53, '127.0.0.53'), 'listening')

const stateDirectory = join(root, 'state')
const driver = new EmbeddedDriver({
  stateDirectory,
  cores: 2,
  memoryBytes: 2 ** 30,
  walltimeSecondsMax: 600,
  speedPermille: 1_000,
  sandbox: { kind: 'bubblewrap', hide: [stateDirectory], show, network: true, outbound: true },
})
await driver.start()
let hint = Promise.withResolvers<void>()
driver.onHint(() => hint.resolve())

async function statusOf(tag: string, kind: 'running' | 'ended') {
  for (;;) {
    hint = Promise.withResolvers()
    const status = (await driver.query(never)).find((one) => one.tag === tag)?.status
    if (status?.kind === kind || status?.kind === 'ended') return status
    await hint.promise
  }
}

async function enter(tag: string, script: string): Promise<string> {
  await statusOf(tag, 'running')
  const entry = await driver.enter(tag, 0, never)
  if (!entry.ok) return entry.refusal.words
  const { prefix, environment: env, cwd } = entry.value
  const [program, ...args] = [...prefix, 'sh', '-c', script]
  return (await promisify(execFile)(program, args, { env, cwd })).stdout
}

const results = []
for (const [at, { script, session, ...rest }] of tasks.entries()) {
  const tag = String(at).padStart(16, '0')
  const directory = join(root, tag)
  mkdirSync(directory)
  const submitted = await driver.submit(
    {
      ...rest,
      tag,
      jobName: 'guest',
      tasks: [{ taskIndex: 0, directory }],
      command: ['sh', '-c', script],
      environment: { PATH: '/usr/bin:/bin' },
      resources: { coresPerTask: 1, memoryBytesPerTask: 2 ** 30, walltimeSeconds: 600 },
    },
    never,
  )
  if (!submitted.ok) throw new Error(submitted.refusal.words)
  const entered = session === undefined ? '' : await enter(tag, session)
  writeFileSync(join(directory, 'entered'), '')
  const ended = (await statusOf(tag, 'ended')) as EndedTask
  const streams = ['stdout', 'stderr'].map((name) => join(directory, '.gridnode', name))
  results.push({ ended, output: entered + streams.map((one) => readFileSync(one)).join('') })
}
const report: HostReport = { isolation: driver.isolation, tasks: results, reached: [...reached] }
await driver.stop()
process.stdout.write(JSON.stringify(report), () => process.exit(0))
