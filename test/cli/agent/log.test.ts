// Tests the bound of the agent's log, and the recognition of a logind that would kill the agent.

import { statSync } from 'node:fs'
import { agentFiles } from '../../../cli/results/agent/agent-files.ts'
import { openAgentLog } from '../../../cli/results/agent/agent-log.ts'
import { isKilledByLogind } from '../../../cli/results/agent/restarts.ts'
import { assert, suite } from '../../harness.ts'

const t = suite("the agent's log and session")

t('the log and its predecessor stay bounded and private', (ctx) => {
  const terminal = { env: { HOME: ctx.tmp() }, nowEpochMs: () => 0 }
  const place = { directory: '/site', terminal } as never
  const files = agentFiles(place)
  files.create()
  const log = openAgentLog(place)
  for (let line = 0; line < 400; line++) log.note('x'.repeat(5_000))
  for (const { size, mode } of [statSync(files.log), statSync(`${files.log}.1`)]) {
    assert.equal([size < 520 * 1024, mode & 0o777], [true, 0o600])
  }
})

t("logind's lists of users take precedence over KillUserProcesses", () => {
  const killed = (properties: string): string[] =>
    ['root', 'ada', 'bob'].filter((user) => isKilledByLogind(properties, user))
  assert.equal(killed('b false\nas 0\nas 0\n'), [])
  assert.equal(killed('b true\nas 0\nas 0\n'), ['ada', 'bob'])
  assert.equal(killed('b true\nas 0\nas 1 "ada"\n'), ['root', 'bob'])
  assert.equal(killed('b false\nas 2 "ada" "bob"\nas 1 "bob"\n'), ['ada'])
  assert.equal(killed(''), [])
})
