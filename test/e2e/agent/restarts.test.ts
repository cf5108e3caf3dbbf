// Tests that an agent that is killed is restarted and works in a bare environment, and that `status`
// and the log report an agent that does not work.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import type { AgentStatus } from '../../../cli/jobs/agent-text.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { jobOf } from '../federation.ts'
import { openPbsHome } from './pbs-home.ts'

const t = suite('an agent that is killed or fails')
const script = join(import.meta.dirname, '../../../docs/deploy/systemd/restart-agents.sh')

let home: Awaited<ReturnType<typeof openPbsHome>>
let user: Awaited<ReturnType<typeof home.userIn>>
let [service, id] = ['', '']

t.before(async (ctx) => {
  service = ctx.tmp()
  mkdirSync(join(service, 'users'))
  writeFileSync(join(service, 'alive'), '')
  utimesSync(join(service, 'alive'), 2 ** 32, 2 ** 32)
  home = await openPbsHome(ctx, [
    { name: 'other.example', set: { 'scheduler.sandbox': '"bubblewrap"' } },
  ])
  user = await home.userIn(ctx.tmp(), { GRIDNODE_AGENTS_DIR: service })
  id = await user.submit('true', '-h')
})

const problem = async () =>
  (JSON.parse(await user.gridnode('status', id, '--json')) as { agent?: AgentStatus }).agent

async function killAgent(): Promise<void> {
  process.kill((await eventually(user.agent))!, 'SIGKILL')
  await eventually(() => user.agent() === undefined)
}

t('status shows an error while it lasts, and the private log has it once', async () => {
  const unreadable = join(user.state, 'late', 'ffffffffffff')
  mkdirSync(unreadable)
  const { state, error, log } = (await eventually(problem))!
  assert.equal([state, error?.subject], ['running', 'rescanning a directory'])
  assert.match(await user.gridnode('status'), /agent error since .*: EISDIR.*\nsee \//)
  rmSync(unreadable, { recursive: true })
  await eventually(() => readFileSync(log, 'utf8').includes('recovered: rescanning'))
  assert.equal(readFileSync(log, 'utf8').match(/EISDIR/g)?.length, 1)
  assert.equal([statSync(log).mode & 0o777, await problem()], [0o600, undefined])
})

t('status reports an agent that is stopped or missing, and starts another', async () => {
  const stopped = (await eventually(user.agent))!
  process.kill(stopped, 'SIGSTOP')
  const seen = await problem().finally(() => process.kill(stopped, 'SIGCONT'))
  assert.equal(seen?.state, 'unresponsive')
  await eventually(() => !readdirSync(join(user.state, 'agents')).join().includes('.starting'))
  await killAgent()
  assert.match(await user.gridnode('status', id), /agent +no agent was running/)
  await eventually(user.agent)
})

t('the service restarts the agent, which finds the scheduler without PATH', async (ctx) => {
  // The service reuses the environment of the agent, so that must be a bare one.
  await killAgent()
  await user.gridnode('status')
  const leaves = await user.submit('sleep 3')
  await eventually(async () =>
    (await jobOf(home.site, leaves)).taskRows.some(({ startedEpochMs }) => startedEpochMs),
  )
  await killAgent()
  const entries = join(service, 'users')
  utimesSync(join(entries, readdirSync(entries)[0]!), 0, 0)
  const child = spawn('sh', [script, service], { env: {}, stdio: 'inherit', detached: true })
  ctx.after(() => (process.kill(-child.pid!), once(child, 'exit')))
  await eventually(() => home.machine.jobs.get(Number(leaves))!.tasks[0]!.ending === 'deleted')
  await user.gridnode('cancel', id)
  await eventually(() => readdirSync(entries).length === 0)
})
