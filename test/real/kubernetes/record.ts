// Records what kubectl prints for the driver's commands, and rewrites test/fixtures/kubernetes.
//
//   node test/real/kubernetes/record.ts BIN KUBECONFIG ADMIN_KUBECONFIG NAMESPACE VOLUME DIRECTORY
//
// The cluster must be a test cluster on 127.0.0.1, with the images of images.ts and an otherwise
// empty namespace. VOLUME is the root of the claim `gridnode`. DIRECTORY is a new one below it.

import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { connect, createServer, type AddressInfo } from 'node:net'
import { join } from 'node:path'
import type { BatchShell } from '../../../node/scheduler/batch/dialect.ts'
import { batchShell } from '../../../node/scheduler/batch/shell.ts'
import type { Submission } from '../../../node/scheduler/driver.ts'
import { kubernetesDialect } from '../../../node/scheduler/kubernetes/driver.ts'
import type { RunResult } from '../../../node/scheduler/processes/exec.ts'
import { eventually } from '../../waiting.ts'
import { images } from './images.ts'

const [binDirectory = '', confPath = '', adminPath = '', namespace = '', volumePath = '', root] =
  process.argv.slice(2)
if (root === undefined || existsSync(root)) throw new Error('see the first lines of this file')
const config = {
  binDirectory,
  environment: { KUBECONFIG: confPath },
  namespace,
  volume: 'gridnode',
  volumePath,
}
const dialect = kubernetesDialect({ ...config, stateDirectory: root, image: images.debian })
const shell = batchShell(config, dialect.environment)
const { signal } = new AbortController()
const files = { listings: '', records: '', capacity: '', errors: '' }
const tags: string[] = []

function save(file: keyof typeof files, name: string, text: string): void {
  files[file] += `# ${name}\n${text}`
    .replaceAll(new RegExp(`\\b${namespace}\\b`, 'g'), 'gridnode-jobs')
    .replaceAll(volumePath, '/mnt/gridnode')
    .replaceAll(/127\.0\.0\.1:\d+/g, '127.0.0.1:6443')
    .replaceAll(/\d+(\.\d+){3}%3A53/g, '192.0.2.53%3A53')
  console.log(file, name)
}

function saveError(name: string, { code, stderr }: RunResult): void {
  if (code !== 1) throw new Error(`${name}: expected exit code 1, received ${code}`)
  save('errors', name, stderr)
}

async function admin(args: string, input?: object): Promise<void> {
  const argv = ['kubectl', `--kubeconfig=${adminPath}`, `--namespace=${namespace}`]
  const command = { argv: [...argv, ...args.split(' ')], input: JSON.stringify(input ?? '') }
  const { code, stderr } = await shell.run(command, signal)
  if (code !== 0) throw new Error(`${args}: ${stderr}`)
}

async function withObject(kind: string, spec: object, work: () => Promise<void>): Promise<void> {
  await admin('create -f -', { apiVersion: 'v1', kind, metadata: { name: 'recording' }, spec })
  if (kind === 'ResourceQuota') await admin('wait quota/recording --for=jsonpath={.status.hard}')
  try {
    await work()
  } finally {
    await admin(`delete ${kind} recording`)
  }
}

async function recordCapacity(name: string, through: BatchShell = shell): Promise<void> {
  const outputs = new Map<string, string>()
  const run: BatchShell['run'] = async (command) => {
    const result = await through.run(command, signal)
    outputs.set(command.argv[command.argv.indexOf('get') + 1]!, result.stdout)
    return result
  }
  await dialect.capacity({ ...shell, run }, signal)
  for (const kind of [...outputs.keys()].toSorted()) {
    save('capacity', `${name}: ${kind}`, outputs.get(kind)!)
  }
}

interface JobOptions extends Partial<Pick<Submission, 'imageReference'>> {
  readonly count?: number
  readonly cores?: number
  /** Changes the text of the manifest. */
  readonly edit?: readonly [string, string]
}

/** Submits a script. The tag is derived from `id`, so that a new recording has the same names. */
async function submit(id: number, script: string, options: JobOptions = {}) {
  const { count = 1, cores = 1, edit = ['', ''], imageReference = images.debian } = options
  const tag = `ac${String(id).padStart(14, '0')}`
  tags.push(tag)
  const tasks = Array.from({ length: count }, (_, taskIndex) => {
    const directory = join(root!, tag, String(taskIndex))
    mkdirSync(join(directory, '.gridnode'), { recursive: true })
    return { taskIndex, directory }
  })
  const resources = { coresPerTask: cores, memoryBytesPerTask: 2 ** 26, walltimeSeconds: 600 }
  const command = ['sh', '-c', script]
  const run = { command, environment: {}, imageReference }
  const submission: Submission = { tag, jobName: 'a', tasks, resources, ...run }
  const params = { submission, graceSeconds: 2, capacity }
  const manifest = await dialect.containers!.prepare(shell, params, signal)
  const create = dialect.submit(submission, { text: manifest.replace(...edit), path: '' })
  const result = await shell.run(create, signal)
  const query = dialect.query({ users: [], jobs: [], onlyTag: tag })
  const base = join(tasks[0]!.directory, '.gridnode', tag)
  return {
    tag,
    result,
    create,
    query,
    pods: `pods --selector=gridnode/tag=${tag}`,
    /** Records the first listing that matches, and the records of the first task. */
    async record(name: string, pattern: RegExp): Promise<string> {
      const listing = await eventually(
        async () => {
          const text = await shell.output(query.argv, signal)
          if (!pattern.test(text)) throw new Error(text)
          return text
        },
        { timeoutSeconds: 60, what: name },
      )
      save('listings', name, listing)
      for (const ending of ['start', 'end'].filter((one) => existsSync(`${base}.${one}`))) {
        save('records', `${name}: ${ending}`, readFileSync(`${base}.${ending}`, 'utf8'))
      }
      return (await shell.output([...podNames, `--selector=gridnode/tag=${tag}`], signal)).trim()
    },
  }
}

const podNames = ['kubectl', 'get', 'pods', '--output=jsonpath={.items[*].metadata.name}']
const [running, failed, noPod] = [/\|Running\|/, /\|Failed\|/, /^Job.*\nend\n$/]
/** Outlasts SIGTERM, so that the pod can be seen while it terminates. */
const stubborn = 'trap "" TERM; sleep 600'
const suspend = (tag: string, value: boolean): Promise<void> =>
  admin(`patch job gn-${tag} --patch={"spec":{"suspend":${value}}}`)

async function array(): Promise<void> {
  const job = await submit(1, 'exit $((GRIDNODE_TASK_ID == 3 ? 7 : 0))', { count: 5 })
  save('errors', 'created', job.result.stdout)
  saveError('already exists', await shell.run(job.create, signal))
  await job.record('array', /FailedIndexes/)
  await admin(`delete ${job.pods}`)
  await job.record('array without pods', noPod)
}

async function outOfMemory(): Promise<void> {
  await (await submit(2, 'exec tail /dev/zero')).record('out of memory', failed)
}

async function evicted(): Promise<void> {
  const job = await submit(3, stubborn)
  const name = await job.record('running', running)
  await admin(`patch pod ${name} --patch={"metadata":{"finalizers":["gridnode.example/keep"]}}`)
  const eviction = { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name } }
  await admin(`create --raw=/api/v1/namespaces/${namespace}/pods/${name}/eviction -f -`, eviction)
  await job.record('being evicted', /Eviction/)
  await job.record('evicted', failed)
  await admin(`patch pod ${name} --patch={"metadata":{"finalizers":null}}`)
  await job.record('evicted and removed', noPod)
}

async function evictedByKubelet(): Promise<void> {
  const edit = ['"emptyDir":{}', '"emptyDir":{"sizeLimit":"1Mi"}'] as const
  const job = await submit(4, 'head -c 4000000 /dev/zero >/tmp/a; sleep 600', { edit })
  await job.record('evicted by the kubelet', failed)
}

async function deadline(): Promise<void> {
  const job = await submit(5, 'sleep 600')
  const name = await job.record('running before its deadline', running)
  await admin(`patch pod ${name} --patch={"spec":{"activeDeadlineSeconds":1}}`)
  await job.record('deadline exceeded', failed)
}

async function neverStarting(): Promise<void> {
  const absent = await submit(6, ':', { imageReference: 'images.example/absent:1' })
  const invalid = await submit(7, ':', { imageReference: 'images.example/UPPER:1' })
  const noShell = await submit(8, ':', { edit: ['"/bin/sh"', '"/bin/absent"'] })
  const large = await submit(9, ':', { cores: 1_000 })
  await absent.record('pull failure', /ErrImagePull|ImagePullBackOff/)
  await invalid.record('invalid image name', /InvalidImageName/)
  await noShell.record('no shell', failed)
  await large.record('unschedulable', /Insufficient/)
}

async function suspended(): Promise<void> {
  const job = await submit(10, 'sleep 600', { edit: ['"spec":{', '"spec":{"suspend":true,'] })
  await job.record('suspended', noPod)
  await suspend(job.tag, false)
  await job.record('resumed', running)
  await suspend(job.tag, true)
  await job.record('suspended again', noPod)
  await suspend(job.tag, false)
  await job.record('resumed again', /FailedIndexes/)
}

async function withoutPods(name: string, id: number): Promise<void> {
  const job = await submit(id, ':', { cores: 2 })
  const events = ['kubectl', 'get', 'events', `--field-selector=involvedObject.name=gn-${job.tag}`]
  await eventually(async () => (await shell.output(events, signal)).includes('FailedCreate'))
  await job.record(name, noPod)
  await recordCapacity(name)
  await dialect.containers!.deleteJob(shell, job.tag, signal)
  await admin(`delete events ${events.at(-1)}`)
}

async function refusals(): Promise<void> {
  const job = await submit(11, 'sleep 600')
  const pod = await job.record('running within a quota', running)
  await recordCapacity('one pod')
  const hard = { 'requests.cpu': '2500m', 'limits.memory': '1.5Gi', 'requests.nvidia.com/gpu': 1 }
  await withObject('ResourceQuota', { hard: { ...hard, pods: 1_000 } }, () =>
    withoutPods('quota exceeded', 12),
  )
  await withObject('LimitRange', { limits: [{ type: 'Container', max: { cpu: 1 } }] }, () =>
    withoutPods('pod forbidden', 13),
  )
  await withObject('ResourceQuota', { hard: { 'count/jobs.batch': 0 } }, async () =>
    saveError('too many jobs', (await submit(14, ':')).result),
  )
  saveError('invalid', (await submit(15, ':', { edit: ['"Never"', '"Sometimes"'] })).result)

  // The namespace's default account has no permissions.
  const asNobody = [`--kubeconfig=${adminPath}`, `--as=system:serviceaccount:${namespace}:default`]
  const commands = { create: job.create, get: job.query, nodes: { argv: nodes } }
  const server = await shell.output([...'kubectl config view'.split(' '), serverOption], signal)
  const variants = { forbidden: asNobody, unauthorized: ['--token=invalid'] }
  for (const [variant, options] of Object.entries({ ...variants, down: await outage(server) })) {
    for (const [name, command] of Object.entries(commands)) {
      const argv = [...command.argv, ...options]
      saveError(`${variant}: ${name}`, await shell.run({ ...command, argv }, signal))
    }
  }
  await admin(`delete pod ${pod} --wait=false`)
  await job.record('deleted', noPod)
}

const nodes = ['kubectl', 'get', 'nodes']
const serverOption = '--output=jsonpath={.clusters[0].cluster.server}'

/** Connects through a relay once, and closes it. Returns the options that select the relay. */
async function outage(server: string): Promise<string[]> {
  const relay = createServer((client) => {
    const upstream = connect(Number(new URL(server).port), '127.0.0.1')
    for (const socket of [client, upstream]) socket.on('error', () => socket.destroy())
    client.pipe(upstream).pipe(client)
  })
  await once(relay.listen(0, '127.0.0.1'), 'listening')
  const { port } = relay.address() as AddressInfo
  const options = [`--server=https://127.0.0.1:${port}`, `--cache-dir=${join(root!, 'cache')}`]
  await shell.output([...nodes, ...options], signal)
  relay.close()
  return options
}

async function clear(): Promise<void> {
  await admin('delete jobs --all --cascade=foreground')
  await admin('delete events --all')
  for (const tag of tags.splice(0)) await dialect.containers!.removeScript(tag)
}

const capacity = await dialect.capacity(shell, signal)
try {
  await recordCapacity('idle')
  const scenarios = [array, outOfMemory, evicted, evictedByKubelet, deadline, neverStarting]
  const results = await Promise.allSettled([...scenarios, suspended].map((one) => one()))
  await clear()
  await refusals()
  for (const result of results) if (result.status === 'rejected') throw result.reason
} finally {
  for (const [name, text] of Object.entries(files)) {
    const sections = text.split(/^(?=# )/m).toSorted()
    const path = join(import.meta.dirname, '../../fixtures/kubernetes', `${name}.txt`)
    writeFileSync(path, sections.join(''))
  }
  await clear()
  rmSync(root, { recursive: true, force: true })
}
