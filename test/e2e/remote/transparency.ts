// Checks that `exec`, `shell` and `forward` carry bytes as ssh does, for the tests of each scheduler
// [STREAM-3] [PORT-1].

import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { assert, eventually, type Context } from '../../harness.ts'
import { randomBytes } from '../../seed.ts'
import { run } from '../command.ts'
import { program } from '../site.ts'
import { openService, receive } from './forwarding.ts'

/** Copies a file into the running task with rsync, and back with tar, which prints an error. */
export async function checkCopies(
  ctx: Context,
  job: string,
  env: Readonly<Record<string, string>>,
): Promise<void> {
  const cwd = ctx.tmp()
  const bytes = randomBytes(3 * 2 ** 20)
  writeFileSync(join(cwd, 'sent'), bytes)
  const script = `set -e
rsync -e "$0 shell" sent "$1:a file"
{ "$0" exec "$1" tar cf - missing 'a file' || echo "code $?" >&2; } | tar xf -`
  const { code, out, err } = await run('sh', ['-c', script, program, job], { env, cwd })
  assert.equal([code, out], [0, ''], err)
  // srun also reports the exit code.
  assert.match(err, /missing: [^]*code 2\n$/)
  assert.ok(readFileSync(join(cwd, 'a file')).equals(bytes))
}

/** `port` is forwarded to `serverScript`. */
export async function checkHalfClose(port: number): Promise<void> {
  const counted = await openService(port, 'c')
  counted.end(Buffer.alloc(300_000))
  assert.equal(String(await receive(counted)), '300000')

  const late = connect({ host: '127.0.0.1', port, allowHalfOpen: true })
  const greeting = receive(late, 5)
  late.write('w')
  await once(late, 'end')
  assert.equal(String(await greeting), 'ready')
  late.end(Buffer.alloc(200_000))
  await eventually(async () => String(await receive(await openService(port, 'n'))) === '200000')

  const broken = await openService(port, 'r')
  await receive(broken)
  assert.equal((broken.errored as NodeJS.ErrnoException | null)?.code, 'ECONNRESET')
}
