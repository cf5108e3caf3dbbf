// Runs the commands of docs/admin/ verbatim on three machines. b.example has Slurm and the
// current DEB. a.example runs the archive of the latest release, and is upgraded to the DEB. c.example
// uses the current archive. test/manual/systemctl applies the shipped unit.

import { realpathSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { requireNamespaces, openStar } from '../e2e/namespaces.ts'
import { assert, eventually, suite } from '../harness.ts'
import { buildReleases, download, preparePackageHost } from '../manual/packages.ts'
import { openTerminal, untypedSteps, type Terminal } from '../manual/terminal.ts'
import {
  followTheRest,
  loseAndRestore,
  setUp,
  tryOverflow,
  upgradeAndProbe,
  type Member,
} from '../manual/walk.ts'
import { readableTree } from '../readable-tree.ts'
import { slurmMissing } from '../real/slurm-cluster.ts'
import { releaseProgram } from '../released/release.ts'
import { bootMachine } from './machine.ts'
import { checkoutMount } from './software.ts'

const t = suite('commands in docs/admin/')

let a: Terminal
let b: Terminal
let c: Terminal
const member: Member = {
  async invite() {
    return (await a.quietly('gridnode', 'gridnode invite')).trim()
  },
  asUser: (command) => a.run('ada', command),
}

t.before(async (ctx) => {
  if (process.getuid?.() !== 0) ctx.skip('needs root, to create namespaces and accounts')
  requireNamespaces(ctx)
  if (slurmMissing().length > 0) ctx.skip(`needs ${slurmMissing().join(', ')}; see .ci/run`)
  const network = openStar(ctx, ['a', 'b', 'c'])
  const release = dirname(dirname(releaseProgram(ctx)))
  const packages = ctx.tmp()
  await buildReleases(ctx, packages, ['archive'])
  const mounts = {
    [checkoutMount]: join(import.meta.dirname, '../..'),
    '/admin/shared': packages,
    '/admin/release': release,
    '/opt/node_modules': readableTree(ctx, realpathSync(join(release, 'node_modules'))),
  }
  const boot = async (name: string): Promise<Terminal> => {
    const root = (
      await bootMachine(ctx, {
        hostname: name,
        accounts: [],
        network: network.within(name),
        mounts,
      })
    ).account('root')
    await preparePackageHost(root, [])
    await root.run(download(1))
    return openTerminal(name, (script) => root.attempt(script))
  }
  a = await boot('a')
  b = await boot('b')
  c = await boot('c')
  const started = [
    b.quietly('root', `cd ${checkoutMount} && node_modules/.bin/node test/manual/start-slurm.ts`),
    installRelease(),
  ]
  await Promise.allSettled(started)
  await Promise.all(started)
})

async function installRelease(): Promise<void> {
  await a.quietly(
    'root',
    `set -e
    cp -r /admin/release /opt/gridnode && chmod -R a+rX /opt/gridnode
    rm -rf /opt/gridnode/node_modules && ln -s /opt/node_modules /opt/gridnode/
    ln -s /opt/gridnode/cli/gridnode /usr/local/bin/
    useradd --system --create-home gridnode && useradd --create-home --groups gridnode ada
    install -d -o gridnode -g gridnode -m 700 /srv/gridnode /backup/gridnode
    echo 'export GRIDNODE_DIR=/srv/gridnode' >/etc/profile.d/gridnode.sh
    runuser -u gridnode -- gridnode init --dir /srv/gridnode --found physics --cores 1 \\
      --memory 2GiB --set api.socket_mode=0660 --set market.window=15s a.example
    cp /opt/gridnode/docs/deploy/systemd/gridnode.service /etc/systemd/system/
    systemctl enable --now gridnode`,
  )
}

// The upgrade comes first, because sites with different protocol numbers do not trade.
t(
  'a site is upgraded from the last gridnode release without interrupting a running job',
  async () => {
    const job = (
      await a.run(
        'ada',
        'gridnode submit --quiet --sites a.example -- ' +
          "sh -c 'echo began; until [ -e go ]; do sleep 0.2; done; echo ended'",
      )
    ).trim()
    await eventually(() => a.quietly('root', 'grep -rl ^began /srv/gridnode/spool'))
    await a.follow('Upgrade')
    assert.equal(
      await a.quietly(
        'root',
        'readlink -e /etc/systemd/system/*.wants/gridnode.service /usr/local/bin/gridnode',
      ),
      '/usr/lib/systemd/system/gridnode.service\n/opt/gridnode/cli/gridnode\n',
    )
    await a.follow('Get an invitation')
    assert.match(await a.quietly('gridnode', 'cat token'), /^\S{40,}\n$/)
    await a.quietly('root', 'for task in /srv/gridnode/spool/*/*/; do touch $task/go; done')
    assert.match(await a.run('ada', `gridnode logs --follow ${job}`), /^began\nended$/m)
  },
)

t('the first steps set up a site that runs jobs under job accounts', async () => {
  await setUp(b, member)
  const status = await b.quietly('root', 'cat /proc/$(cat /run/gridnode.pid)/status')
  assert.match(status, /^Umask:\s+0077$/m)
})

t('a backup restores a lost site, and its balance', () => loseAndRestore(b, member))

t(
  "in a site set up as documented, users cannot access its keys, sockets, backups or others' files",
  () => upgradeAndProbe(b, member),
)

t('the archive is installed and upgraded without a package manager', async () => {
  await c.follow('Without a package')
  await c.run('root', 'gridnode init --found biology --scheduler none c.example')
  await c.run('root', 'systemctl enable --now gridnode')
  await c.follow('Upgrade the archive')
  assert.match(await c.run('gridnode', 'gridnode version'), 'c.example')
})

t('every command and config example that the preceding tests do not cover works', async () => {
  await followTheRest(b)
  assert.equal(untypedSteps(), [])
})

t('overflow says what remains installed when systemctl fails', () => tryOverflow(b))
