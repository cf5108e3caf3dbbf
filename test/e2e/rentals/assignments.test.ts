// A teacher assigns the machines of a rental to students, with real daemons and a sandbox.

import { join } from 'node:path'
import { openKey } from '../../../cli/base/user-key.ts'
import { toHex } from '../../../protocol/base/crypto.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { gridnodeAs } from '../command.ts'
import { openFederation, untilJob } from '../federation.ts'
import { rent, rentsOut, startingIn } from './renter.ts'

const t = suite('assigning the machines of a rental')

t(
  '[ASSIGN-1] [ASSIGN-3] a student enters only the assigned machine, until it is revoked',
  async (ctx) => {
    const federation = await openFederation(ctx, {
      sites: [
        { name: 'a.example', set: { ...rentsOut(2), 'api.socket_mode': '"0660"' } },
        { name: 'b.example', set: { ...rentsOut(2), 'scheduler.sandbox': '"bubblewrap"' } },
      ],
    })
    const [home, folder] = [federation.site('a.example'), ctx.tmp()]
    for (const user of ['ada', 'bob', 'eve']) {
      const key = toHex(openKey(join(folder, user)).publicKey)
      await home.client.post('/v1/people/bind', { user, key })
    }
    const as =
      (user: string) =>
      async (...words: string[]): Promise<string> => {
        const { code, out, err } = await gridnodeAs(home, words, { user, folder })
        return code === 0 ? out : `exit ${code}: ${err}`
      }
    const [ada, bob, eve] = [as('ada'), as('bob'), as('eve')]
    const machines =
      '--at b.example=2 --at a.example=1 --walltime 20m --memory 256MiB --budget 9000'
    const { job } = await rent(home, [...machines.split(' '), ...startingIn(12)], {
      user: 'ada',
      folder,
    })

    assert.match(
      await ada('alter', job, '--assign', 'bob,eve,zoe'),
      /^exit 1: .*machine 2: a\.example[^]*--shared-account/,
    )
    const assigned = await ada(
      'alter',
      job,
      '--assign',
      '\ufeffzoe\r\nbob\r\neve\r\n',
      '--shared-account',
    )
    assert.match(assigned, /0 +zoe +has not used this site yet.*\n1 +bob *\n2 +eve/)
    assert.match(await bob('status'), /ada has assigned you a machine.* shell .*--task 1\n$/)
    await untilJob(home, job, ({ tasks }) => tasks.running === 3)

    assert.equal(await eve('shell', job, 'echo $GRIDNODE_TASK_ID'), '2\n')
    const other = (await ada('shell', `${job}[0]`, 'pwd')).trim()
    assert.equal(await bob('shell', job, `test -e ${other} || echo $GRIDNODE_TASK_ID`), '1\n')
    assert.match(await bob('shell', `${job}[0]`, 'true'), /machine 0 of \w+ is not assigned to you/)
    assert.match(await bob('peek', `${job}[2]`), /machine 2 of \w+ is not assigned to you/)
    assert.match(await bob('alter', job, '--assign', 'bob'), /^exit 1: .*not accessible/)

    const session = bob('shell', job, 'touch entered; sleep 1200')
    await eventually(async () => (await bob('peek', job)).includes('entered'))
    assert.match(await ada('alter', `${job}[1]`, '--assign', 'none'), /revoked: 1\n[^]*2 +eve/)
    assert.match(await session, /^exit 3: [^]*revoked/)
    assert.match(await bob('shell', `${job}[1]`, 'true'), /^exit 1: .*not accessible/)
    await ada('cancel', job)
  },
)
