// Runs the section "Failover" of docs/OPERATING.md verbatim, on two machines that share the data
// directory. test/manual/systemctl applies the shipped unit.
// full suite only
// takes 15 s

import { execFileSync } from 'node:child_process'
import { copyFileSync, cpSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { installProgram } from '../../campus/campus.ts'
import { bootMachine } from '../../campus/machine.ts'
import { read } from '../../docs/pages.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { failoverHeadings, openTerminal, type Terminal } from '../../manual/terminal.ts'
import { readableTree } from '../../readable-tree.ts'
import { checkout } from '../../released/versions.ts'
import { requireNamespaces, openStar } from '../namespaces.ts'

const t = suite('failover procedure in OPERATING.md')

t(
  'the documented steps add a standby and upgrade both machines while a job is held',
  async (ctx) => {
    if (process.getuid?.() !== 0) ctx.skip('needs root, to create namespaces and accounts')
    requireNamespaces(ctx)
    // Without its dependencies, the archive is much quicker to build and to unpack.
    const [program, archive] = [await installProgram(ctx), 'gridnode-0-linux-any.tar.gz']
    rmSync(join(program, 'node_modules'), { recursive: true })
    symlinkSync('/opt/node_modules', join(program, 'node_modules'))
    cpSync(join(checkout, 'docs/deploy'), join(program, 'docs/deploy'), { recursive: true })
    const folder = ctx.tmp()
    execFileSync('tar', ['-czf', join(folder, archive), '-C', join(program, '..'), 'program'])

    const network = openStar(ctx, ['head1', 'head2'])
    const mounts = { '/opt/node_modules': readableTree(ctx, join(checkout, 'node_modules')) }
    const shared = { '/srv/gridnode': ctx.tmp() }
    const boot = async (hostname: string): Promise<Terminal> => {
      const plan = { hostname, accounts: [], network: network.within(hostname), mounts, shared }
      const root = (await bootMachine(ctx, plan)).account('root')
      root.write('/usr/local/bin/systemctl', read('test/manual/systemctl'))
      copyFileSync(join(folder, archive), root.path(archive))
      const terminal = openTerminal(hostname, (script) => root.attempt(script))
      await terminal.follow('Install')
      await root.run('cp /opt/gridnode/docs/deploy/systemd/gridnode.service /etc/systemd/system/')
      return terminal
    }
    const heads = { head1: await boot('head1'), head2: await boot('head2') }
    const { head1, head2 } = heads
    await head1.run('gridnode', 'gridnode init --found physics --scheduler none b.example')

    const [setUp, upgrade] = failoverHeadings
    assert.match(await head1.follow(setUp, heads), /^leader head1, standby head2 /m)
    assert.match(await head1.run('gridnode', 'ls /srv/gridnode/leader'), /_head1-/)
    const job = (await head1.run('gridnode', 'gridnode submit --quiet --hold -- true')).trim()

    await head1.follow(upgrade, heads)
    // head1 may have taken the site again before head2 noticed that it was free.
    await eventually(async () =>
      /^leader (head1, standby head2|head2, standby head1) /m.test(
        (await head2.attempt('gridnode', 'gridnode health')).out,
      ),
    )
    assert.match(await head2.run('gridnode', `gridnode status ${job}`), /held/)
  },
)
