// Two users' tasks run under one local account, which is also the daemon's. For every command that
// enters a task, at a site with a sandbox and at one without, a user reaches only the user's own
// task [ASK-4] [PORT-2].

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert, suite, type Context } from '../../harness.ts'
import { freePort } from '../../real/free-ports.ts'
import { gridnodeAs, type Ran } from '../command.ts'
import { openFederation, untilJob, type Federation } from '../federation.ts'
import { program, type Site } from '../site.ts'
import { startForward } from './forwarding.ts'

interface Task {
  readonly job: string
  /** The task serves its directory on this port. */
  readonly port: number
}

interface Route {
  /** The file in `cli/commands/`. */
  readonly file: string
  /** Reads the file `owner` of a task as bob, and returns its content or the error. */
  read(task: Task, ctx: Context): Promise<string>
}

const t = suite('users who share one local account')
const hosts = ['sandboxed', 'plain'] as const
const tasks = new Map<string, Task>()
let federation: Federation
let folder = ''
let daemonPort = 0

const home = (): Site => federation.site('sandboxed')
const asBob = (args: readonly string[], input = ''): Promise<Ran> =>
  gridnodeAs(home(), args, { user: 'bob', folder, input })
const printed = ({ out, err }: Ran): string => out + err

async function readPort({ job, port }: Task, ctx: Context): Promise<string> {
  const forwarding = startForward(ctx, program, [job, `0:${port}`], {
    GRIDNODE_DIR: home().directory,
    GRIDNODE_USER: 'bob',
    GRIDNODE_USER_KEY: join(folder, 'bob'),
  })
  const local = await forwarding.port().catch(() => undefined)
  if (local !== undefined) return (await fetch(`http://127.0.0.1:${local}/owner`)).text()
  await forwarding.ended
  return forwarding.err()
}

const routes: Readonly<Record<string, Route>> = {
  exec: { file: 'exec.ts', read: ({ job }) => asBob(['exec', job, 'cat', 'owner']).then(printed) },
  shell: { file: 'exec.ts', read: ({ job }) => asBob(['shell', job], 'cat owner\n').then(printed) },
  'shell with a command': {
    file: 'exec.ts',
    read: ({ job }) => asBob(['shell', job, 'cat owner']).then(printed),
  },
  peek: { file: 'logs.ts', read: ({ job }) => asBob(['peek', job, 'owner']).then(printed) },
  put: {
    file: 'jobs/put.ts',
    async read({ job }) {
      writeFileSync(join(folder, 'note'), 'task of bob')
      writeFileSync(join(folder, 'empty'), '')
      const first = await asBob(['job', 'put', job, 'empty', 'note'])
      const put = first.code === 0 ? await asBob(['job', 'put', job, 'note']) : first
      return printed(put.code === 0 ? await asBob(['peek', job, 'note']) : put)
    },
  },
  forward: { file: 'forward.ts', read: readPort },
}

/** The server listens before the file exists. */
const script = `#!/bin/sh
exec /usr/bin/python3 -c '
import http.server as http, sys
server = http.HTTPServer(("127.0.0.1", int(sys.argv[1])), http.SimpleHTTPRequestHandler)
open("owner", "w").write("task of " + sys.argv[2])
server.serve_forever()
' "$@"
`

t.before(async (ctx) => {
  folder = ctx.tmp()
  daemonPort = await freePort()
  const limit = { 'staging.spool_max': '"40MiB"' }
  federation = await openFederation(ctx, {
    sites: [
      {
        name: 'sandboxed',
        cores: 4,
        set: {
          ...limit,
          'scheduler.sandbox': '"bubblewrap"',
          'metrics.listen': `"127.0.0.1:${daemonPort}"`,
        },
      },
      { name: 'plain', cores: 4, set: limit },
    ],
  })
  writeFileSync(join(folder, 'job.sh'), script)
  const start = async (user: string, host: string): Promise<void> => {
    const port = await freePort()
    const options = ['-q', '--budget', '9000', '-t', '20m', '--memory', '256MiB', '--sites', host]
    const as = (...args: string[]): Promise<Ran> => gridnodeAs(home(), args, { user, folder })
    const submitted = await as('submit', '--no-share', ...options, 'job.sh', `${port}`, user)
    assert.equal(submitted.code, 0, submitted.err)
    const job = submitted.out.trim()
    await untilJob(home(), job, ({ tasks: { running } }) => running === 1)
    await as('shell', job, 'until [ -s owner ]; do sleep 0.1; done')
    tasks.set(`${user} ${host}`, { job, port })
  }
  await Promise.all(hosts.flatMap((host) => [start('ada', host), start('bob', host)]))
})

t('the tests in this suite cover every command that accesses a running task', () => {
  const directory = join(import.meta.dirname, '../../../cli/commands')
  const entering = readdirSync(directory, { recursive: true, encoding: 'utf8' }).filter(
    (file) =>
      file.endsWith('.ts') &&
      /\b(openSession|openTaskPort|requestFromTask)\b/.test(
        readFileSync(join(directory, file), 'utf8'),
      ),
  )
  const covered = new Set([...Object.values(routes).map(({ file }) => file), 'jobs/rescue.ts'])
  assert.equal(entering.toSorted(), [...covered].toSorted())
})

for (const host of hosts) {
  for (const [name, route] of Object.entries(routes)) {
    t(`[ASK-4] ${name} enters only the user's own task (${host})`, async (ctx) => {
      const [own, other] = await Promise.all([
        route.read(tasks.get(`bob ${host}`)!, ctx),
        route.read(tasks.get(`ada ${host}`)!, ctx),
      ])
      assert.match(own, 'task of bob')
      assert.match(other, /not found|belongs to ada/)
    })
  }

  t(`[RUN-18] rescue downloads only the user's own files (${host})`, async () => {
    const rescued = async (user: string): Promise<string> => {
      const command = ['sh', '-c', `echo task of ${user} >owner; truncate -s 30M large`]
      const options = ['-q', '-t', '2m', '--memory', '256MiB', '--sites', host, '--out', '*']
      const { out } = await gridnodeAs(home(), ['submit', ...options, '--', ...command], {
        user,
        folder,
      })
      const job = out.trim()
      await untilJob(home(), job, ({ endedEpochMs }) => endedEpochMs !== undefined)
      const ran = await asBob(['job', 'rescue', '--only', 'owner', job, join(folder, job)])
      return ran.code === 0 ? readFileSync(join(folder, job, 'owner'), 'utf8') : ran.err
    }
    const [own, other] = await Promise.all([rescued('bob'), rescued('ada')])
    assert.equal(own, 'task of bob\n')
    assert.match(other, /not found|belongs to ada/)
  })

  t(
    `[PORT-2] forward cannot reach a port of another task or of the daemon (${host})`,
    async (ctx) => {
      const { job, port: own } = tasks.get(`bob ${host}`)!
      for (const port of [tasks.get(`ada ${host}`)!.port, daemonPort]) {
        const message = `belongs to another account or task; the task listens on ${own}\n`
        assert.match(await readPort({ job, port }, ctx), message)
      }
    },
  )
}

t("a process in a sandbox sees no file or process of the account's other tasks", async () => {
  const search = 'cat ../*/owner ../../*/*/owner /proc/[0-9]*/cwd/owner'
  const { out } = await asBob(['shell', tasks.get('bob sandboxed')!.job, search])
  assert.match(out, /^(task of bob)+$/)
})
