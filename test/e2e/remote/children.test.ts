// Tests jobs that submit jobs [CHILD-1 to CHILD-4]. The home has no port and the tasks are
// sandboxed, so a task can reach the home only through its host.

import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { get, type IncomingMessage } from 'node:http'
import { connect } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { connect as connectTls } from 'node:tls'
import type { JobDetail } from '../../../protocol/api/jobs.ts'
import { decodeToken } from '../../../protocol/rules/jobs/users/token.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { run, type Ran } from '../command.ts'
import {
  verifyLedgers,
  ended,
  waitForLinks,
  jobOf,
  openFederation,
  type Federation,
} from '../federation.ts'
import { program, type Site } from '../site.ts'

const t = suite('jobs that submit jobs')

type Env = Readonly<Record<string, string>>

let federation: Federation
let home: Site
let host: Site
let folder = ''
let owner: Env

const small = ['-t', '2m', '--mem', '512M']
const allowed = [...small, '--sites', 'b.example', '--may-submit', '500', '--no-share']

t.before(async (ctx) => {
  if (spawnSync('bwrap', ['--ro-bind', '/', '/', 'true']).status !== 0) ctx.skip('needs bubblewrap')
  const sandbox = { 'scheduler.sandbox': '"bubblewrap"' }
  federation = await openFederation(ctx, {
    sites: [
      { name: 'b.example', cores: 4, set: sandbox },
      { name: 'a.example', cores: 1, set: { 'api.remote': 'true', 'network.listen': '[]' } },
    ],
  })
  ;[host, home] = federation.sites as [Site, Site]
  folder = ctx.tmp()
  mkdirSync(join(folder, 'work'))
  owner = { GRIDNODE_DIR: home.directory, GRIDNODE_USER: 'ada' }
})

function gridnode(env: Env, ...args: string[]): Promise<Ran> {
  const own = { HOME: folder, XDG_CONFIG_HOME: folder, XDG_STATE_HOME: folder }
  return run(program, args, { env: { ...own, ...env }, cwd: join(folder, 'work') })
}

async function output(env: Env, ...args: string[]): Promise<string> {
  const { code, out, err } = await gridnode(env, ...args)
  assert.equal(code, 0, err + out)
  return out.trim()
}

async function refusal(env: Env, ...args: string[]): Promise<string> {
  const { code, out, err } = await gridnode(env, ...args)
  assert.ok(code !== 0, `${args[0]} was accepted`)
  return err + out
}

/** Uses the home's console, because the token's own address ends with the task. */
async function bearerResponse(token: string): Promise<string> {
  const headers = { authorization: `Bearer ${token}` }
  const options = { socketPath: join(home.directory, 'console.sock'), path: '/v1/jobs', headers }
  const response = await new Promise<IncomingMessage>((resolve) => get(options, resolve))
  return `${response.statusCode} ${await text(response)}`
}

async function ticketWorks(token: string): Promise<boolean> {
  const [, name = '', port, ticket] = /^(.*):(\d+)\/(.*)$/.exec(
    assert.accepted(decodeToken(token)).addresses[0]!,
  )!
  const socket = connect({ host: name, port: Number(port) })
  socket.write(Buffer.from(`52${ticket}`, 'hex'))
  const secure = connectTls({ socket, rejectUnauthorized: false })
  return once(secure, 'secureConnect')
    .then(
      () => true,
      () => false,
    )
    .finally(() => secure.destroy())
}

function script(name: string, code: string): string {
  writeFileSync(join(folder, 'work', name), `#!/bin/sh -e\n${code}\n`)
  return name
}

t(
  'a task submits child jobs with gridnode and sbatch, waits for them and fetches their results',
  async () => {
    const flow = script(
      'flow.sh',
      `#SBATCH -A physics
stat -c %a "$GRIDNODE_TOKEN_FILE"
echo 21 >number
gridnode submit -q ${small.join(' ')} --project other --in . --out twice --fetch got -- \\
  sh -c 'expr 2 "*" $(cat number) >twice; ls -A .gridnode | grep token >>twice; :' >/dev/null
cat got/twice
printf '#!/bin/sh\\necho made by a child >made\\n' >child.sh
id=$(sbatch --parsable --wait -t 2 --mem 512M child.sh)
cat made
sacct -n -P -j "$id" -o state,account
squeue -h -j "$SLURM_JOB_ID" -o %j`,
    )
    const job = await output(owner, 'submit', '-q', ...allowed, '--out', '**', flow)
    const { state, children } = await ended(home, job)
    const stderr = await output(owner, 'logs', job, '--stream', 'stderr')
    assert.equal(state, 'done', stderr)
    assert.match(stderr, /^note: project other is ignored.* parent: physics$/m)
    assert.equal(/\.gridnode|warning|error/.test(stderr), false, stderr)
    await output(owner, 'fetch', job, join(folder, 'results'))
    const stdout = await output(owner, 'logs', job)
    assert.equal(stdout, '600\n42\nmade by a child\nCOMPLETED|physics\nflow.sh')
    assert.equal([children?.jobs, children?.unfinished], [2, 0])
    const files = readdirSync(join(folder, 'results'), { recursive: true, withFileTypes: true })
    const texts = files
      .filter((one) => one.isFile())
      .map((one) => readFileSync(join(one.parentPath, one.name)))
    assert.equal([texts.length > 0, texts.join().includes('gnt1.')], [true, false])
  },
)

t(
  "a task's token survives daemon restarts, has restricted rights, and is revoked when the task ends",
  async () => {
    const other = await output(owner, 'submit', '-q', '--hold', '--', 'true')
    const waits = script('waits.sh', 'cat "$GRIDNODE_TOKEN_FILE"; sleep 100')
    const job = await output(owner, 'submit', '-q', ...allowed, waits)
    const word = await eventually(async () => (await gridnode(owner, 'logs', job)).out.trim())
    const task = { GRIDNODE_TOKEN: word }
    const child = await output(task, 'submit', '-q', ...small, '--hold', '--', 'true')
    assert.match(
      await output(owner, 'status', child),
      new RegExp(`parent +${(await jobOf(home, job)).number}`),
    )

    await Promise.all(federation.sites.map((site) => site.kill()))
    await Promise.all(federation.sites.map((site) => site.start()))
    // A job that exceeds the budget is refused at submission only once the host's prices are known.
    await waitForLinks(federation)
    const listed = await eventually(async () => (await gridnode(task, 'status', '--json')).out)
    assert.equal(
      (JSON.parse(listed) as JobDetail[]).map((one) => one.job),
      [child],
    )

    assert.ok(await ticketWorks(word))

    const refusals: readonly (readonly [Promise<string>, RegExp])[] = [
      [refusal(task, 'cancel', other), /not found/],
      [refusal(task, 'submit', ...allowed, '--', 'true'), /cannot have --may-submit/],
      [
        refusal(task, 'submit', '--sites', 'b.example', '-t', '1h', '--', 'true'),
        /the --may-submit budget of job/,
      ],
      [refusal(owner, 'peek', job, '.gridnode/token'), /reserved/],
    ]
    for (const [message, expected] of refusals) assert.match(await message, expected)

    assert.match(await output(owner, 'cancel', job), /not cancelled: 1 job .* --children/)
    await ended(home, job)
    assert.match(await bearerResponse(word), /^401 .*the token job-\w+ was revoked/)
    await eventually(async () => !(await ticketWorks(word)))
    await output(owner, 'cancel', '--children', job)
    assert.equal((await ended(home, child)).state, 'cancelled')
    assert.equal((await jobOf(home, other)).state, 'held')
    await verifyLedgers(federation)
  },
)

t(
  'when a child job or --may-submit is refused, the error names the option or setting that is needed',
  async () => {
    const calls = script('calls.sh', 'sbatch child.sh || gridnode submit child.sh')
    const job = await output(owner, 'submit', '-q', ...small, '--sites', 'b.example', calls)
    await ended(home, job)
    assert.match(
      await output(owner, 'logs', job, '--stream', 'stderr'),
      /^sbatch: error: .*--may-submit.*\ngridnode: [^]*--may-submit/,
    )
    const submit = ['submit', '--no-share', '--may-submit', '1']
    assert.match(await refusal(owner, ...submit, calls), /name it with --sites/)
    const atHost = { ...owner, GRIDNODE_DIR: host.directory }
    assert.match(await refusal(atHost, ...submit, '--place', 'home', calls), /set api\.remote/)
    assert.match(
      (await gridnode(owner, ...submit, '--place', 'home', calls)).err,
      /let tasks submit jobs \(--may-submit\)/,
    )
  },
)
