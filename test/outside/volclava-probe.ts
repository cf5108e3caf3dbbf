// Sets up a site on a real volclava with the commands of docs/admin/, and runs
// `gridnode admin probe` there. See test/real/volclava-cluster.ts.
// time limit: 1800 s

import { join } from 'node:path'
import { installProgram } from '../campus/campus.ts'
import { bootMachine } from '../campus/machine.ts'
import { assert, suite } from '../harness.ts'
import { lsfHeading, openTerminal } from '../manual/terminal.ts'
import { readableTree } from '../readable-tree.ts'

const t = suite('a site on volclava')

t('admin probe passes, although the daemon lacks the profile and the unit is GB', async (ctx) => {
  const prefix = process.env['GRIDNODE_TEST_VOLCLAVA_PREFIX']
  if (!prefix) return ctx.skip('needs GRIDNODE_TEST_VOLCLAVA_PREFIX')
  const checkout = readableTree(ctx, join(import.meta.dirname, '../..'))
  const machine = await bootMachine(ctx, {
    hostname: 'head',
    network: ['unshare', '--net'],
    accounts: [{ name: 'gridnode', uid: 900, home: '/var/lib/gridnode' }],
    mounts: {
      [prefix]: prefix,
      '/opt/gridnode': await installProgram(ctx),
      '/opt/gridnode/node_modules': readableTree(
        ctx,
        join(import.meta.dirname, '../../node_modules'),
      ),
      '/opt/checkout': checkout,
    },
  })
  const root = machine.account('root')
  root.write('/etc/hosts', '127.0.0.1 localhost\n10.9.0.1 head\n')
  root.write(
    '/etc/profile.d/site.sh',
    `export PATH=/opt/gridnode/cli:$PATH GRIDNODE_DIR=/srv/gridnode
    [ "$(id -u)" != 0 ] ||
      export LSF_ENVDIR=/var/lsf LSF_BINDIR=${prefix}/bin LSF_SERVERDIR=${prefix}/sbin PATH=${prefix}/bin:$PATH\n`,
  )
  const options = {
    prefix,
    conf: ['LSF_UNIT_FOR_LIMITS=GB'],
    parameters: ['RESOURCE_RESERVE_PER_TASK=Y'],
  }
  await root.run(`set -e
    ip link set lo up && ip address add 10.9.0.1/32 dev lo
    mkdir -p /var/lsf /etc/gridnode
    install -d -o gridnode -g gridnode -m 750 /srv/gridnode
    cd /opt/checkout
    node_modules/.bin/node -e 'require("./test/real/volclava-cluster.ts").startVolclava("/var/lsf", ${JSON.stringify(options)})'`)
  const terminal = openTerminal('head', (script) => root.attempt(script))
  for (const heading of ['Job accounts', 'Create the site', lsfHeading])
    await terminal.follow(heading)
  await terminal.run('root', 'gridnode init --config /etc/gridnode/gridnode.toml --found trial')
  await terminal.run('gridnode', 'gridnode start --wait >daemon.log 2>&1')
  ctx.after(() => terminal.run('gridnode', 'gridnode stop'))
  assert.match(await terminal.run('gridnode', 'gridnode admin probe --json'), /"state": ?"passed"/)
})
