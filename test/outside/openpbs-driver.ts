// Sets up a site on a real OpenPBS with the commands of docs/admin/, and runs
// `gridnode admin probe` and the common driver suite there. See test/real/openpbs-cluster.ts.
// time limit: 3600 s

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { installProgram } from '../campus/campus.ts'
import { bootMachine, type Account } from '../campus/machine.ts'
import { assert, suite } from '../harness.ts'
import { openTerminal, transcribe, type Terminal } from '../manual/terminal.ts'
import { readableTree } from '../readable-tree.ts'
import { openPbsPrefix } from '../real/openpbs-cluster.ts'

const t = suite('a site on OpenPBS')
const node = '/opt/checkout/node_modules/.bin/node'
const config = '/etc/gridnode/gridnode.toml'
let root: Account
let terminal: Terminal

t.before(async (ctx) => {
  if (!process.env['GRIDNODE_TEST_OPENPBS_PREFIX']) ctx.skip('needs GRIDNODE_TEST_OPENPBS_PREFIX')
  const prefix = openPbsPrefix()
  const checkout = readableTree(ctx, join(import.meta.dirname, '../..'))
  const machine = await bootMachine(ctx, {
    hostname: 'head',
    network: ['unshare', '--net'],
    accounts: [{ name: 'gridnode', uid: 900, home: '/var/lib/gridnode' }],
    mounts: {
      [prefix]: prefix,
      '/opt/gridnode': await installProgram(ctx),
      '/opt/gridnode/node_modules': join(checkout, 'node_modules'),
      '/opt/checkout': checkout,
    },
  })
  root = machine.account('root')
  root.write('/etc/hosts', '127.0.0.1 localhost\n10.9.0.1 head\n')
  root.write(
    '/etc/profile.d/site.sh',
    `export PATH=${prefix}/bin:/opt/gridnode/cli:$PATH GRIDNODE_DIR=/srv/gridnode
    export GRIDNODE_TEST_OPENPBS_PREFIX=${prefix}\n`,
  )
  await root.run(`set -e
    ip link set lo up
    ip address add 10.9.0.1/32 dev lo
    mkdir -p /var/spool/scheduler /etc/gridnode
    install -d -o gridnode -g gridnode -m 750 /srv/gridnode
    ${node} -e "require('/opt/checkout/test/real/openpbs-cluster.ts').startOpenPbs('/var/spool/scheduler')"`)
  terminal = openTerminal('head', (script) => root.attempt(script))
  await terminal.follow('Job accounts')
})

t('admin probe passes, and names a home directory that does not exist', async (ctx) => {
  await terminal.follow('Create the site')
  await terminal.run('root', `sed -i 's|"slurm"|"pbs"\\nbin = "${openPbsPrefix()}/bin"|' ${config}`)
  await terminal.run('root', `gridnode init --config ${config} --found trial`)
  await terminal.run('gridnode', 'gridnode start --wait >daemon.log 2>&1')
  ctx.after(() => terminal.run('gridnode', 'gridnode stop'))
  assert.match(await terminal.run('gridnode', 'gridnode admin probe --json'), /"state": ?"passed"/)

  await root.run("sed -i '/^gridjob8:/s|/var/empty|/nonexistent|' /etc/passwd")
  const { code, out } = await terminal.attempt(
    'gridnode',
    'gridnode admin probe --json --job-account gridjob8',
  )
  assert.ok(code !== 0)
  assert.match(out, 'the home directory of gridjob8, /nonexistent, which does not exist')
})

t('the driver suite passes under a job account', async () => {
  await root.run("qmgr -c 'set server operators += gridnode@head'")
  const [program = '', ...args] = root.prefix
  const command = `cd /opt/checkout && ${node} test/harness.ts test/real/accounts/openpbs-suite.ts 2>&1`
  const child = spawn(program, [...args, 'bash', '-lc', command], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const [output, [code]] = await Promise.all([text(child.stdout), once(child, 'exit')])
  transcribe(output)
  assert.ok(code === 0 && /Skipped: +0\n/.test(output), output)
})
