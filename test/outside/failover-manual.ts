// Runs the section "Failover" of docs/admin/failover.md verbatim, on two machines that share the data
// directory. test/manual/systemctl applies the shipped unit.

import { bootMachine } from '../campus/machine.ts'
import { requireNamespaces, openStar } from '../e2e/namespaces.ts'
import { assert, eventually, suite } from '../harness.ts'
import { buildReleases, download, preparePackageHost } from '../manual/packages.ts'
import { failoverHeadings, openTerminal, type Terminal } from '../manual/terminal.ts'

const t = suite('failover procedure in docs/admin/')

t(
  'the documented steps add a standby and upgrade both machines while a job is held',
  async (ctx) => {
    if (process.getuid?.() !== 0) ctx.skip('needs root, to create namespaces and accounts')
    requireNamespaces(ctx)
    const mounts = { '/admin/shared': ctx.tmp() }
    await buildReleases(ctx, mounts['/admin/shared'])
    const network = openStar(ctx, ['head1', 'head2'])
    // Sharing /etc/gridnode keeps it identical on both machines.
    const shared = { '/srv/gridnode': ctx.tmp(), '/etc/gridnode': ctx.tmp() }
    const boot = async (hostname: string): Promise<Terminal> => {
      const plan = { hostname, accounts: [], network: network.within(hostname), mounts, shared }
      const root = (await bootMachine(ctx, plan)).account('root')
      await preparePackageHost(root, [])
      await root.run(`chmod 755 /etc/gridnode && ${download(1)}`)
      const terminal = openTerminal(hostname, (script) => root.attempt(script))
      await terminal.follow('Install')
      await root.run(download(2))
      return terminal
    }
    const heads = { head1: await boot('head1'), head2: await boot('head2') }
    const { head1, head2 } = heads
    const config = '[site]\nname = "b.example"\n[scheduler]\nkind = "none"\n[network]\nlisten = []'
    await head1.run('root', `echo '${config}' >/etc/gridnode/gridnode.toml`)
    await head1.run('root', 'gridnode init --found physics --config /etc/gridnode/gridnode.toml')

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
