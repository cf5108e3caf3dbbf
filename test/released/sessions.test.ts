// Sessions with version 3 as command, home or host. Standard error is separate whenever the
// command and the host support that, and otherwise it is part of the output [STREAM-3].

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { run } from '../e2e/command.ts'
import { echo, openService, receive, serverScript, startForward } from '../e2e/remote/forwarding.ts'
import { checkHalfClose } from '../e2e/remote/transparency.ts'
import { assert, eventually, suite } from '../harness.ts'
import { freePort } from '../real/free-ports.ts'
import { openPair } from './pair.ts'
import { named } from './versions.ts'

const t = suite('interactive sessions with released gridnode versions')
const embedded = ['--scheduler', 'embedded', '--cores', '1', '--set', 'scheduler.sandbox="none"']

const version = named('3')

t(
  `[STREAM-3] exec and port forwarding work with version ${version.name} as client, home or host`,
  async (ctx) => {
    const options = { earlier: embedded, today: embedded }
    const { folder, earlier, today } = await openPair(ctx, version, options)
    writeFileSync(join(folder, 'server.sh'), serverScript)
    for (const [home, host] of [
      [today, earlier],
      [earlier, today],
    ] as const) {
      const user = { GRIDNODE_USER: 'ada', GRIDNODE_USER_KEY: join(folder, 'ada') }
      const around = { env: { ...user, GRIDNODE_DIR: home.directory }, cwd: folder }
      const port = String(await freePort())
      const submit = ['submit', '-q', '-t', '10m', '--sites', host.name, 'server.sh', port]
      const job = (await run(home.program, submit, around)).out.trim()
      for (const client of [earlier, today]) {
        const local = await startForward(ctx, client.program, [job, port], around.env).port()
        assert.equal(String(await echo(await openService(local, 'e'), Buffer.from('x'))), 'x')
        assert.equal(String(await receive(await openService(local, 's'))), host.name)
        const exec = ['exec', job, '--', 'sh', '-c', 'echo error >&2; exit 3']
        const { code, out, err } = await run(client.program, exec, around)
        if (client === today && host === today) {
          assert.equal([code, out, err], [3, '', 'error\n'])
          await checkHalfClose(local)
          continue
        }
        assert.equal([code, out], [3, 'error\n'], err)
        assert.match(err, client === today ? /^warning: .* includes standard error\n$/ : /^$/)
        if (client === earlier) continue
        const cut = (await openService(local, 'c')).end()
        await receive(cut)
        assert.equal((cut.errored as NodeJS.ErrnoException | null)?.code, 'ECONNRESET')
      }
      if (home === today) {
        // [METRIC-3] A slow response counts as `unreachable`.
        await eventually(async () => {
          const { missing } = await home.client.call('GET /v1/jobs/:id/metrics', { id: job })
          return missing[0]?.reason === 'unsupported'
        })
      }
      // The task's server is on this machine, so it can be the local end too.
      const reverse = startForward(
        ctx,
        today.program,
        ['-R', `${await freePort()}:${port}`, job],
        around.env,
      )
      if (host === today) await eventually(() => reverse.err().includes('is forwarded'))
      else {
        assert.equal(await reverse.ended, 1)
        assert.match(reverse.err(), 'a version without reverse forwarding')
      }
      await run(home.program, ['cancel', job], around)
    }
  },
)
