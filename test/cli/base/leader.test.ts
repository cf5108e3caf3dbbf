// Tests what a command does in the data directory of a site with failover whose socket is dead.

import { once } from 'node:events'
import { mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { siteClient } from '../../../cli/base/client.ts'
import { CommandFailure } from '../../../cli/base/failure.ts'
import { processTerminal } from '../../../cli/base/terminal.ts'
import { machineLabel } from '../../../node/site/failover/token-name.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { rawClient } from '../../raw-client.ts'
import { asDaemon } from '../fixture-node.ts'

const t = suite('commands during daemon failover')

interface Situation {
  readonly holder: string
  readonly isAlive?: boolean
  readonly hasStandby?: boolean
  /** A daemon on this machine opens the socket after this much simulated time. */
  readonly opensAfterMs?: number
  readonly retries?: boolean
}

/** Returns what the command prints, followed by its result. */
async function outcome(ctx: Context, situation: Situation): Promise<string> {
  const { holder, isAlive, hasStandby, opensAfterMs, retries = true } = situation
  const directory = ctx.tmp()
  const token = (beat: number): string => join(directory, 'leader', `1_1_9_${beat}_${holder}`)
  mkdirSync(join(directory, 'leader'))
  writeFileSync(token(0), '')
  writeFileSync(join(directory, 'gridnode.toml'), '[site]\nname = "a.example"\n')
  if (hasStandby) writeFileSync(join(directory, 'standby'), '')
  const server = createServer((_, response) => asDaemon(response).end('"ok"'))
  ctx.after(() => server.close())
  const [real, startEpochMs] = [processTerminal(), Date.now()]
  let [sleptMs, beat, printed] = [0, 0, '']
  const terminal = {
    ...real,
    err: { ...real.err, write: async (text: unknown) => void (printed += String(text)) },
    nowEpochMs: () => startEpochMs + sleptMs,
    async sleep(milliseconds: number) {
      sleptMs += milliseconds
      if (isAlive) renameSync(token(beat), token(++beat))
      if (sleptMs !== opensAfterMs) return
      await once(server.listen(join(directory, 'node.sock')), 'listening')
    },
  }
  const result = await rawClient(siteClient({ directory, terminal, isLocal: true }, { retries }))
    .get<string>('/v1/info')
    .catch((error: unknown) => {
      assert.ok(error instanceof CommandFailure)
      return `${error.exitCode}: ${error.message.replace(directory, 'DIR').split(' Start')[0]}`
    })
  return printed + result
}

const [here, there] = [`${machineLabel(hostname())}-7-ab`, 'other-head-7-ab']
const waiting = 'a.example changes its leader; waiting\n'
const notRunning = '3: the daemon of DIR is not running.'

t(
  "a command fails and names the leader's machine if the leading daemon runs elsewhere",
  async (ctx) => {
    const expected = '3: a.example is led by other-head. Run this there'
    assert.equal(await outcome(ctx, { holder: there, isAlive: true }), expected)
    assert.equal(await outcome(ctx, { holder: there, retries: false }), expected)
  },
)

t('a command waits while a daemon on the local machine is taking over as leader', async (ctx) => {
  const opensAfterMs = 20_000
  assert.equal(await outcome(ctx, { holder: here, isAlive: true, opensAfterMs }), `${waiting}ok`)
  assert.equal(
    await outcome(ctx, { holder: there, hasStandby: true, opensAfterMs }),
    `${waiting}ok`,
  )
  assert.equal(await outcome(ctx, { holder: here, isAlive: true }), waiting + notRunning)
})

t('a command does not wait for a site that is stopped', async (ctx) => {
  assert.equal(await outcome(ctx, { holder: 'free' }), notRunning)
  assert.equal(await outcome(ctx, { holder: 'free', hasStandby: true }), notRunning)
  assert.equal(await outcome(ctx, { holder: there }), notRunning)
})
