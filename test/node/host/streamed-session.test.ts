// Tests both ends of a streamed session with real processes: signed input, windows and disconnects.

import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { duplexPair, type Duplex } from 'node:stream'
import { text } from 'node:stream/consumers'
import { setImmediate } from 'node:timers/promises'
import { startSession } from '../../../cli/jobs/session.ts'
import { openSessions, type VerifiedRequest } from '../../../node/host/sessions/registry.ts'
import { serveSession } from '../../../node/host/sessions/streamed.ts'
import type { Loop } from '../../../node/loop/loop.ts'
import { clock } from '../../../node/system/clock.ts'
import { readFrames } from '../../../node/web/session.ts'
import { keyPairFromSeed, toHex } from '../../../protocol/base/crypto.ts'
import type { SiteName, TrancheId } from '../../../protocol/base/ids.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { userSignerName } from '../../../protocol/rules/jobs/job.ts'
import { signRequest, type Exec } from '../../../protocol/rules/jobs/request.ts'
import {
  encodeFrame,
  firstPosition,
  parseFrame,
  sessionBounds,
  type SessionFrame,
} from '../../../protocol/rules/jobs/session-frames.ts'
import { signAssignment, type Assignment } from '../../../protocol/rules/jobs/users/assignment.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'

const t = suite('streamed exec and shell sessions')
const home = 'a.example' as SiteName
const tranche = '1'.repeat(16) as TrancheId
const job = 'a'.repeat(12)
const key = keyPairFromSeed(new Uint8Array(32).fill(7))
const { windowBytes, dataBytes } = sessionBounds
let sessionCount = 0

function requestFor(script: string, change: Partial<Exec> = {}, as = { name: 'ada', key }): string {
  const session = (++sessionCount).toString(16).padStart(32, '0')
  const sizes = { task: 0, terminal: 0, rows: 0, columns: 0 }
  const exec = { session, command: ['sh', '-c', script], ...sizes, ...change }
  const user = { user: as.name, key: toHex(as.key.publicKey) }
  return signRequest(
    { verb: 'exec', job, ...user, home, via: home, at: clock.now(), nonce: session, exec },
    { name: userSignerName(as.name), key: as.key },
  )
}

function tablesOf(contract = {}): Tables {
  const running = Array.from({ length: 64 }, (_, task) => taskKey(tranche, task))
  return new Map<string, Map<string, unknown>>([
    ['hostTranches', new Map([[tranche, { home, contract: tranche }]])],
    ['hostContracts', new Map([[tranche, contract]])],
    ['hostJobs', new Map([[tranche, { job, document: { key: toHex(key.publicKey) } }]])],
    ['hostTasks', new Map(running.map((name) => [name, { state: 'running' }]))],
  ])
}

/** Returns a function that opens a connection on which the host serves the first frame's request. */
function openHost(ctx: Context, contract = {}): () => Duplex {
  const tables = tablesOf(contract)
  const entry = { prefix: [], environment: { PATH: process.env['PATH'] ?? '' }, cwd: ctx.tmp() }
  const sessions = openSessions({
    site: 'host.example' as SiteName,
    loop: { tables } as Loop,
    driver: { enter: async () => ok(entry) },
  })
  ctx.after(() => sessions.stop())
  return () => {
    const [user, host] = duplexPair()
    user.once('close', () => host.destroy())
    ctx.after(() => void user.destroy())
    const serve = (bytes: Uint8Array): void => {
      stopReading()
      const { note } = assert.accepted(parseFrame(bytes)) as { note: string }
      serveSession(sessions, host, { from: home, tranche, task: 0, note, vouches: [] })
    }
    const stopReading = readFrames(host, serve, () => host.destroy())
    return user
  }
}

/** Sends the request and then raw frames, as a home could. Returns the refusal's code. */
async function refusalOf(connection: Duplex, note: string, input: readonly Uint8Array[]) {
  const frames: SessionFrame[] = []
  const onFrame = (bytes: Uint8Array): void => void frames.push(assert.accepted(parseFrame(bytes)))
  readFrames(connection, onFrame, () => connection.destroy())
  connection.write(encodeFrame({ kind: 'request', note }))
  await eventually(() => frames.length > 0)
  for (const bytes of input) connection.write(bytes)
  return (await eventually(() => frames.find((frame) => frame.kind === 'refused'))).code
}

t(
  '[STREAM-1] the relaying home cannot forge, repeat or omit input, or move it to another session',
  async (ctx) => {
    const connect = openHost(ctx)
    const typed: SessionFrame = { kind: 'data', bytes: Buffer.from('x\n') }
    const signed = (note: string, change = {}): Uint8Array =>
      encodeFrame(typed, { ...firstPosition(note), key, ...change })
    const cases: Record<string, (note: string) => Uint8Array[]> = {
      unsigned: () => [encodeFrame(typed)],
      'another key': (note) => [signed(note, { key: keyPairFromSeed(new Uint8Array(32).fill(8)) })],
      'another session': () => [signed(requestFor('cat'))],
      altered: (note) => [signed(note).fill(0x79, -2, -1)],
      repeated: (note) => [signed(note), signed(note)],
      omitted: (note) => [signed(note, { offset: signed(note).length })],
    }
    for (const [name, input] of Object.entries(cases)) {
      const note = requestFor('cat')
      assert.equal(await refusalOf(connect(), note, input(note)), 'bad_signature', name)
      assert.equal(await refusalOf(connect(), note, []), 'conflict', 'a request is used once')
    }
  },
)

t('[STREAM-2] input that exceeds the flow-control window terminates the session', async (ctx) => {
  const connect = openHost(ctx)
  const note = requestFor('exec sleep 600')
  const position = { ...firstPosition(note), key }
  const input = Array.from({ length: (2 * windowBytes) / dataBytes }, () => {
    const bytes = encodeFrame({ kind: 'data', bytes: new Uint8Array(dataBytes) }, position)
    position.offset += bytes.length
    return bytes
  })
  assert.equal(await refusalOf(connect(), note, input), 'malformed')
})

t('[STREAM-2] a slow reader delays the writer, and nothing is lost', async (ctx) => {
  const connect = openHost(ctx)
  const note = requestFor('cat; exit 3')
  const session = await startSession(connect(), { note, key }, new AbortController().signal)
  const { stream } = session
  const input = 'x'.repeat(5 * windowBytes)
  stream.end(input)
  await eventually(() => stream.readableLength >= windowBytes)
  assert.equal([stream.writableFinished, session.exit()], [false, undefined])
  assert.ok(stream.readableLength < 2 * windowBytes)
  assert.equal([(await text(stream)).length, session.exit()?.code], [input.length, 3])
})

t(
  '[STREAM-3] standard error is a separate stream that shares the flow-control window with stdout',
  async (ctx) => {
    const connect = openHost(ctx)
    const size = 5 * windowBytes
    const note = requestFor(`echo first; head -c ${size} /dev/zero >&2; echo last`)
    const session = await startSession(connect(), { note, key }, new AbortController().signal)
    const output = text(session.stream)
    await eventually(() => session.errors.readableLength >= windowBytes)
    assert.equal(session.exit(), undefined)
    assert.equal([(await text(session.errors)).length, await output], [size, 'first\nlast\n'])
  },
)

t(
  '[STREAM-2] each user can open at most half of the remaining sessions, leaving some for other users',
  async (ctx) => {
    for (const [site, shares] of [
      ['host.example', [112, 56, 28, 14, 7]],
      [home, [224, 112, 56, 28, 14]],
    ] as const) {
      const sessions = openSessions({
        site: site as SiteName,
        loop: { tables: tablesOf() } as Loop,
        // A session is counted from the moment of the request to the scheduler.
        driver: { enter: () => new Promise(() => undefined) },
      })
      ctx.after(() => sessions.stop())
      const isAdmitted = async (user: string, exec: Partial<Exec>): Promise<boolean> => {
        const [name, task] = [`${++sessionCount}`, sessionCount % 64]
        const request = { name, user, from: home, tranche, task, signedEpochMs: clock.now(), exec }
        const started = sessions.start(request as VerifiedRequest, { onOutput() {}, onExit() {} })
        return Promise.race([started.then(() => false), setImmediate(true)])
      }
      for (const [index, share] of shares.entries()) {
        let count = 0
        while (await isAdmitted(`user${index}`, { command: [], port: 8888 })) count += 1
        assert.equal(count, share)
      }
      assert.ok(
        await isAdmitted('user4', { command: ['sh'] }),
        'forwarded ports leave sessions for commands',
      )
    }
  },
)

t('[ASK-4] a request starts one process, also if it is replayed after a restart', async (ctx) => {
  const start = (connect: () => Duplex, note: string) =>
    startSession(connect(), { note, key }, new AbortController().signal)
  const connect = openHost(ctx)
  const note = requestFor('echo ran')
  assert.equal(await text((await start(connect, note)).stream), 'ran\n')
  await assert.rejects(start(connect, note), /has ended|already started/)
  const signedMs = clock.now()
  await eventually(() => clock.now() > signedMs)
  await assert.rejects(start(openHost(ctx), note), /try again/)
})

t('[ASK-4] a request of another key, or for another task, starts nothing', async (ctx) => {
  const connect = openHost(ctx)
  const eve = { name: 'eve', key: keyPairFromSeed(new Uint8Array(32).fill(8)) }
  for (const note of [requestFor('true', {}, eve), requestFor('true', { task: 1 })]) {
    assert.equal(await refusalOf(connect(), note, []), 'conflict')
  }
})

t('[STREAM-2] a task has at most 32 sessions', async (ctx) => {
  const connect = openHost(ctx)
  for (let count = 0; count < sessionBounds.perTask; count++) {
    await startSession(
      connect(),
      { note: requestFor('exec cat'), key },
      new AbortController().signal,
    )
  }
  assert.equal(await refusalOf(connect(), requestFor('true'), []), 'busy')
})

t("a session's terminal is resized with the user's terminal", async (ctx) => {
  const connect = openHost(ctx)
  const size = { terminal: 1, rows: 20, columns: 70 }
  const note = requestFor('while stty size; do sleep 0.1; done', size)
  const session = await startSession(connect(), { note, key }, new AbortController().signal)
  ctx.after(() => void session.stream.destroy())
  let seen = ''
  session.stream.on('data', (bytes: Buffer) => (seen += bytes.toString()))
  await eventually(() => seen.startsWith('20 70'))
  session.resize({ rows: 33, columns: 80 })
  await eventually(() => seen.endsWith('33 80\r\n'))
})

t('a disconnect terminates a process that reads no input', async (ctx) => {
  const connect = openHost(ctx)
  const note = requestFor('echo $$; exec sleep 600')
  const { stream } = await startSession(connect(), { note, key }, new AbortController().signal)
  stream.write(Buffer.alloc(2 * windowBytes))
  const pid = Number(String((await once(stream, 'data'))[0]))
  assert.ok(existsSync(`/proc/${pid}`))
  stream.destroy()
  await eventually(() => !existsSync(`/proc/${pid}`))
})

t('[RENT-15] a terminal is warned of the end of a rental, but a pipe is not', async (ctx) => {
  const connect = openHost(ctx, { startEpochMs: clock.now() - 3_100_000, walltimeSeconds: 3_600 })
  const open = async (terminal: number) => {
    const note = requestFor('cat', { terminal })
    return (await startSession(connect(), { note, key }, new AbortController().signal)).stream
  }
  const [pipe, terminal] = [await open(0), await open(1)]
  let shown = ''
  terminal.on('data', (bytes) => (shown += String(bytes)))
  await eventually(() => /gridnode: this rental ends within 10m/.test(shown))
  pipe.end('data')
  assert.equal(await text(pipe), 'data')
})

t(
  "[ASSIGN-1] [ASSIGN-2] a host admits another user only with the owner's assignment",
  async (ctx) => {
    const bob = { name: 'bob', key: keyPairFromSeed(new Uint8Array(32).fill(8)) }
    const sessions = openSessions({
      site: 'host.example' as SiteName,
      loop: { tables: tablesOf() } as Loop,
      driver: { enter: async () => ok({ prefix: [], environment: {}, cwd: '/' }) },
    })
    ctx.after(() => sessions.stop())
    const verify = (change: Partial<Assignment>, signer = key) => {
      const terms = { home, job, task: 0, assignee: 'bob', shared_account: 0, ...change }
      const assignment = signAssignment(
        { user: 'ada', key: toHex(signer.publicKey), ...terms },
        { name: userSignerName('ada'), key: signer },
      )
      const note = requestFor('true', {}, bob)
      return sessions.verify({ from: home, tranche, task: 0, note, vouches: [], assignment })
    }
    for (const change of [
      { task: 1 },
      { assignee: 'eve' },
      { job: 'b'.repeat(12) },
      { home: 'b.example' as SiteName },
    ]) {
      assert.equal(verify(change).ok, false, JSON.stringify(change))
    }
    assert.equal(verify({}, bob.key).ok, false)
    assert.equal(verify({ key: toHex(key.publicKey) }, bob.key).ok, false)
    const start = (change: Partial<Assignment>) =>
      sessions.start(assert.accepted(verify(change)), { onOutput() {}, onExit() {} })
    assert.match(JSON.stringify(await start({})), 'without a sandbox')
    assert.accepted(await start({ shared_account: 1 })).close()
  },
)
