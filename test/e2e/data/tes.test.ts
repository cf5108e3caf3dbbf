// Sends requests of GA4GH TES 1.1 to `gridnode tes`, whose tasks run in an image at another site.
// group: data-sites

import { spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import type { TaskLog, TesTask } from '../../../cli/tes/task-document.ts'
import { assert, eventually, exitOf, suite } from '../../harness.ts'
import { busyboxRoot, startRegistry } from '../../real/data/registry.ts'
import { startS3, type S3Server } from '../../real/data/s3-server.ts'
import { freePort } from '../../real/free-ports.ts'
import { run } from '../command.ts'
import { ended } from '../federation.ts'
import { directoryFor } from '../remote/switch.ts'
import { dataSites } from '../shared-sites.ts'
import { program, type Site } from '../site.ts'

interface Task extends TesTask {
  readonly id: string
  readonly state: string
  readonly logs: readonly [TaskLog]
}

const t = suite('gridnode tes')
let home: Site
let s3: S3Server
let image: string
let folder: string
let state: string
let env: Record<string, string>
let server: ChildProcess
let access: { readonly url: string; readonly tokenFile: string }

t.before(async (ctx) => {
  ;[folder, state] = [ctx.tmp(), ctx.tmp()]
  const starting = startS3(ctx)
  const registry = await startRegistry(ctx)
  const root = busyboxRoot(ctx, { 'opt/tools/greet': '#!/bin/sh\necho hello\n', 'vol/old': '' })
  image = registry.push(root, 'lab/tools:1').replace('docker://', '')
  s3 = await starting
  const set = {
    'data.allow': JSON.stringify([registry.origin, s3.origin]),
  }
  home = (await dataSites(ctx, { host: set })).site('home')
  env = {
    ...s3.env,
    GRIDNODE_DIR: directoryFor(home.directory, { user: 'ann', folder: state }),
    GRIDNODE_USER: 'ann',
    GRIDNODE_USER_KEY: join(state, 'ann'),
  }
  ctx.after(() => stop('SIGTERM'))
  await start('--port', String(await freePort()))
})

async function start(...options: readonly string[]): Promise<void> {
  const defaults = '--place remote --memory 64MiB --walltime 10m --budget 2000cr'.split(' ')
  const args = ['tes', '--json', '--state', state, ...defaults, ...options, folder]
  server = spawn(program, args, {
    env: { ...process.env, ...env },
    stdio: ['ignore', 'pipe', 'ignore'],
  })
  let out = ''
  server.stdout!.on('data', (bytes: Buffer) => (out += bytes.toString()))
  await eventually(() => out.endsWith('\n'), { unless: exitOf(server) })
  access = JSON.parse(out) as typeof access
}

async function stop(signal: NodeJS.Signals): Promise<void> {
  if (server.kill(signal)) await once(server, 'exit')
}

const token = (): string => readFileSync(access.tokenFile, 'utf8')
const read = (path: string): string => readFileSync(join(folder, path), 'utf8')
const shell = (script: string, more = {}) => ({ image, command: ['sh', '-ec', script], ...more })

async function call<Body>(path: string, body?: object, status = 200): Promise<Body> {
  const response = await fetch(`${access.url}/ga4gh/tes/v1/${path}`, {
    headers: { authorization: `Bearer ${token()}`, connection: 'close' },
    ...(body && { method: 'POST', body: JSON.stringify(body) }),
  })
  const text = await response.text()
  assert.equal(response.status, status, `${JSON.stringify(body)?.slice(0, 300)}: ${text}`)
  return JSON.parse(text) as Body
}

const create = async (task: object): Promise<string> => (await call<Task>('tasks', task)).id
const get = (id: string, view = 'FULL'): Promise<Task> => call(`tasks/${id}?view=${view}`)

async function reaches(id: string, expected: string): Promise<Task> {
  const isSettled = new RegExp(`${expected}|COMPLETE|ERROR|CANCELED`)
  await eventually(async () => isSettled.test((await get(id, 'MINIMAL')).state))
  const task = await get(id)
  assert.equal(task.state, expected, JSON.stringify(task.logs))
  return task
}

t('a request needs the token, as a bearer token or as a password', async () => {
  const statuses = ['', 'Bearer wrong', `bearer ${token()}`, `Basic ${btoa(`any:${token()}`)}`].map(
    async (authorization) =>
      (await fetch(`${access.url}/v1/tasks`, { headers: { authorization, connection: 'close' } }))
        .status,
  )
  assert.equal(await Promise.all(statuses), [401, 401, 200, 200])
  assert.equal(statSync(access.tokenFile).mode & 0o777, 0o600)
  const { type, storage } = await call<{ type: object; storage: string[] }>('service-info')
  assert.equal(
    [type, storage],
    [{ group: 'org.ga4gh', artifact: 'tes', version: '1.1.0' }, [`file://${folder}`]],
  )
})

t('an invalid task is rejected with its reason, and is not stored', async () => {
  symlinkSync(state, join(folder, 'elsewhere'))
  const before = await call('tasks')
  const input = (url: string) => ({ inputs: [{ path: '/data/in', url }] })
  for (const [change, reason] of [
    [{ executors: [] }, 'executors'],
    [{ executors: [shell(''), shell('', { image: 'other' })] }, 'the same image'],
    [{ executors: [shell('', { image: `${state}/image.sif` })] }, 'is outside'],
    [input(`${folder}/elsewhere/token`), 'is outside'],
    [input(`file://${folder}/%2e%2e/other`), 'is outside'],
    [input(`${folder}/missing`), 'does not exist'],
    [input('gs://bucket/file'), 'expected an absolute path, or'],
    [input(''), 'neither a url nor content'],
    [{ outputs: [{ path: '/data/out', url: `${folder}/elsewhere/new` }] }, 'is outside'],
    [{ outputs: [{ path: '/data/*', url: folder }] }, 'path_prefix'],
    [{ outputs: [{ path: '/out.txt', url: `${folder}/out.txt` }] }, 'read-only'],
    [{ volumes: ['data'] }, 'absolute path'],
    [{ volumes: ['/usr/data'] }, 'read-only'],
    [{ resources: { backend_parameters: { walltime: 'long' } } }, 'walltime'],
    [
      { resources: { backend_parameters: { in: '/' }, backend_parameters_strict: true } },
      'not supported',
    ],
  ] as const) {
    const task = { executors: [shell('')], ...change }
    assert.match((await call<{ message: string }>('tasks', task, 400)).message, reason)
  }
  assert.equal(await call('tasks'), before)
  await call('tasks/unknown:cancel', {}, 404)
})

t(
  'executors run in order, with their inputs, volumes, streams, variables and resources',
  async () => {
    mkdirSync(join(folder, 'tree/empty'), { recursive: true })
    writeFileSync(join(folder, 'tree/a b'), 'local\n')
    const odd = "it's $HOME `id` {task}=ü,readonly"
    const local = { url: `file://${folder}/tree/a%20b`, path: `/data/${odd}` }
    const id = await create({
      name: 'all\nfields',
      tags: { parent: null },
      inputs: [
        local,
        local,
        { url: `${folder}/tree`, path: '/tree', type: 'FILE' },
        { content: 'x'.repeat(128 * 1024), url: 'gs://ignored', path: '/tmp/sub/large' },
        { content: '', path: '/opt/tools/empty' },
      ],
      volumes: ['/vol/'],
      executors: [
        shell('ls /vol /tree; /opt/tools/greet; cat /opt/tools/empty "/data/$ODD"', {
          env: { ODD: odd },
        }),
        { image, command: ['wc', '-c'], stdin: '/tmp/sub/large', stdout: '/vol/count' },
        shell('pwd; echo "unset$ODD" >&2; exit 3', { workdir: '/new/dir', ignore_error: true }),
        shell('cat /vol/count; id -un >/dev/null; echo both >&2', {
          stdout: '/tmp/log',
          stderr: '/tmp/log',
        }),
      ],
      outputs: [{ path: '/tmp/log', url: `file://${folder}/new/log` }],
      resources: {
        cpu_cores: 2,
        ram_gb: 0.125,
        preemptible: true,
        zones: ['host'],
        backend_parameters: { WallTime: '7m', VmSize: 'large' },
      },
    })
    const {
      logs: [log],
      inputs,
      resources,
    } = await reaches(id, 'COMPLETE')
    assert.equal(
      log.logs.slice(0, 3).map((one) => [one.exit_code, one.stdout, one.stderr]),
      [
        [0, '/tree:\na b\nempty\n\n/vol:\nhello\nlocal\n', ''],
        [0, '131072\n', ''],
        [3, '/new/dir\n', 'unset\n'],
      ],
    )
    assert.equal(read('new/log'), '131072\nboth\n')
    assert.equal(log.outputs, [
      { url: `file://${folder}/new/log`, path: '/tmp/log', size_bytes: '12' },
    ])
    assert.equal(
      [inputs![2]!.type, resources!.backend_parameters],
      ['DIRECTORY', { WallTime: '7m' }],
    )
    assert.match(log.system_logs[0]!, 'VmSize')
    const job = await ended(home, log.metadata!['job']!)
    assert.equal(
      [job.name, job.cores, job.memoryMib, job.walltimeSeconds, job.interruptible, job.sites],
      ['all fields', 2, 128, 420, true, ['host']],
    )

    assert.equal(await call(`tasks/${id}`), { id, state: 'COMPLETE' })
    const basic = await get(id, 'BASIC')
    assert.equal(Object.keys(basic.logs[0].logs[0]!), ['exit_code', 'start_time', 'end_time'])
    assert.equal([basic.inputs![3]!.content, basic.logs[0].system_logs], [undefined, undefined])
  },
)

t(
  "a failed task in Nextflow's layout returns its exit code and the outputs that exist",
  async () => {
    const work = join(folder, 'work')
    const script = `mkdir out tree tree/empty; mkdir -p out/deep; ln -s /step/in tree/link
    touch 'a (1).bam' a.bai a.sam out/1.txt out/x.txt out/deep/z.log .exitcode; exit 7`
    const exact = ['.exitcode', 'tree', 'optional'].map((name) => ({
      path: `/step/${name}`,
      url: `${work}/${name}`,
      type: 'FILE',
    }))
    const patterns = ['a (*', '*.{bai,crai}', 'out/[[:digit:]].txt', '**.log', '*.none']
    const id = await create({
      inputs: [
        { path: '/step/in', content: 'input' },
        { path: '/home/ann/bin/step', content: `#!/bin/sh -e\n${script}` },
      ],
      executors: [shell('/home/ann/bin/step', { workdir: '/step' }), shell('touch /step/optional')],
      outputs: [
        ...exact,
        ...patterns.map((one) => ({ path: `/step/${one}`, path_prefix: '/step', url: work })),
      ],
    })
    const {
      logs: [log],
      outputs,
    } = await reaches(id, 'EXECUTOR_ERROR')
    assert.equal(
      log.logs.map((one) => one.exit_code),
      [7],
    )
    assert.equal(
      readdirSync(work, { recursive: true, encoding: 'utf8' }).sort().join(),
      '.exitcode,a (1).bam,a.bai,out,out/1.txt,out/deep,out/deep/z.log,tree,tree/empty,tree/link',
    )
    assert.equal([read('work/tree/link'), outputs![1]!.type], ['input', 'DIRECTORY'])
    assert.equal(
      log.system_logs.slice(0, -1),
      ['optional', '*.none'].map((name) => `output /step/${name} was not created`),
    )
  },
)

t('an input directory can contain another input, and links to allowed files', async () => {
  for (const name of ['index/empty', 'genome']) mkdirSync(join(folder, name), { recursive: true })
  writeFileSync(join(folder, 'genome/a'), 'A')
  symlinkSync('../genome', join(folder, 'index/all'))
  symlinkSync(join(folder, 'genome/a'), join(folder, 'index/one'))
  const task = {
    inputs: [
      { url: `${folder}/index`, path: '/data' },
      { content: 'B', path: '/data/empty/b' },
    ],
    executors: [shell('cd /data; cat all/a one empty/b')],
  }
  assert.equal((await reaches(await create(task), 'COMPLETE')).logs[0].logs[0]!.stdout, 'AAB')
  for (const [target, reason] of [
    ['../index', 'symbolic link loop'],
    [join(state, 'port'), `points outside ${folder}`],
  ] as const) {
    symlinkSync(target, join(folder, 'genome/link'))
    const { logs } = await reaches(await create(task), 'SYSTEM_ERROR')
    assert.match(logs[0].system_logs.join(), reason)
    unlinkSync(join(folder, 'genome/link'))
  }
})

t('a task reads from and writes to S3', async () => {
  await s3.request('PUT', 'lab/reads/a%20b', 'remote\n')
  const id = await create({
    inputs: [
      { url: 's3://lab/reads', path: '/data/reads', type: 'DIRECTORY' },
      { url: 's3://lab/reads/a b', path: '/tmp/one' },
    ],
    executors: [shell('cat /data/reads/* /tmp/one >/out/twice; touch /out/empty')],
    outputs: [
      { path: '/out', url: 's3://lab/results', type: 'DIRECTORY' },
      { path: '/data/reads', url: `${folder}/reads` },
    ],
  })
  await reaches(id, 'COMPLETE')
  const object = async (name: string) => (await s3.request('GET', `lab/results/${name}`)).text()
  assert.equal(
    [await object('twice'), await object('empty'), read('reads/a b')],
    ['remote\nremote\n', '', 'remote\n'],
  )
})

t('a task whose output bucket does not exist fails without a job', async () => {
  const outputs = [{ path: '/out/file', url: 's3://absent/file' }]
  const { logs } = await reaches(await create({ executors: [shell('')], outputs }), 'SYSTEM_ERROR')
  assert.match(logs[0].system_logs.join(), 'absent')
  assert.equal(logs[0].metadata, undefined)
})

t('an output that cannot be stored is a system error, and no link is followed', async (ctx) => {
  const outside = ctx.tmp()
  mkdirSync(join(folder, 'linked'))
  symlinkSync(outside, join(folder, 'linked/sub'))
  const executors = [shell('mkdir /out/sub; touch /out/sub/file')]
  const id = await create({ executors, outputs: [{ path: '/out', url: `${folder}/linked` }] })
  assert.match((await reaches(id, 'SYSTEM_ERROR')).logs[0].system_logs.join(), 'through a link')
  assert.equal(readdirSync(outside), [])
})

t('a task at its time limit has the exit code of SIGTERM', async () => {
  const resources = { backend_parameters: { walltime: '1s' } }
  const id = await create({ executors: [shell('sleep 600')], resources })
  assert.equal(
    (await reaches(id, 'EXECUTOR_ERROR')).logs[0].logs.map((one) => one.exit_code),
    [143],
  )
})

t('the list is filtered by name, state and tags, and has pages', async () => {
  const ids: string[] = []
  for (const tags of [{ a: '1', b: '2' }, { a: '' }, {}]) {
    const executors = [shell('', { image: `${image}-missing` })]
    ids.push(await create({ name: `listed ${ids.length}`, tags, executors }))
  }
  for (const id of ids)
    assert.match((await reaches(id, 'SYSTEM_ERROR')).logs[0].system_logs.join(), '1-missing')
  const list = (query: string) =>
    call<{ tasks: Task[]; next_page_token?: string }>(`tasks?name_prefix=listed&${query}`)
  const next = `page_size=2&page_token=${(await list('page_size=2')).next_page_token}`
  for (const [query, expected] of Object.entries({
    'state=SYSTEM_ERROR': [2, 1, 0],
    'state=QUEUED': [],
    'tag_key=a': [1, 0],
    'tag_key=a&tag_value=1&tag_key=b': [0],
    'tag_key=a&tag_value=2': [],
    'tag_key=constructor': [],
    'page_size=2': [2, 1],
    [next]: [0],
  })) {
    assert.equal(
      (await list(query)).tasks.map(({ id }) => ids.indexOf(id)),
      expected,
      query,
    )
  }
  assert.equal((await list(next)).next_page_token, undefined)
  for (const query of ['page_size=2048', 'page_token=x', 'view=ALL', 'state=DONE', 'tag_value=1']) {
    await call(`tasks?${query}`, undefined, 400)
  }
})

t('tasks survive a crash, run once, and can be cancelled afterwards', async () => {
  assert.match(
    (await run(program, ['tes', '--state', state], { env })).err,
    "another 'gridnode tes'",
  )
  const running = await create({ executors: [shell('sleep 600')] })
  const job = (await reaches(running, 'RUNNING')).logs[0].metadata!['job']!
  const outputs = [{ path: '/out/late', url: `${folder}/late` }]
  const fresh = await create({ name: 'once', executors: [shell('touch /out/late')], outputs })
  const before = [access.url, token()]
  await stop('SIGKILL')
  // This is the state after a crash between a submission and its response.
  const status = join(state, 'tasks', running, 'status.json')
  writeFileSync(
    status,
    readFileSync(status, 'utf8').replace('"isAccepted":true', '"isAccepted":false'),
  )
  await start()
  assert.equal([access.url, token()], before)
  await reaches(fresh, 'COMPLETE')
  assert.ok(existsSync(join(folder, 'late')))
  for (const id of [running, fresh]) assert.equal(await call(`tasks/${id}:cancel`, {}), {})
  assert.equal((await reaches(running, 'CANCELED')).logs[0].metadata!['job'], job)
  assert.equal(
    [(await ended(home, job)).state, (await get(fresh)).state],
    ['cancelled', 'COMPLETE'],
  )
})
