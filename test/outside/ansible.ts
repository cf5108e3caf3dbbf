// Runs the playbook of docs/deploy/ansible with real Ansible, apt, sudo and Slurm. Machines of the
// campus have a substitute for systemctl, so a slower virtual machine repeats the steps that depend
// on systemd. Ansible runs inside each machine, with a local connection.
// time limit: 3600 s

import { spawnSync } from 'node:child_process'
import { bootMachine, type Account } from '../campus/machine.ts'
import { blocksOf, read, root, section } from '../docs/pages.ts'
import { openStar, requireNamespaces } from '../e2e/namespaces.ts'
import { assert, eventually, suite, type Context } from '../harness.ts'
import { addProxyNodes } from '../manual/overflow.ts'
import { buildPackages, preparePackageHost } from '../manual/packages.ts'
import { openTerminal, type RootShell, type Terminal } from '../manual/terminal.ts'
import { bootVirtualMachine } from '../manual/virtual-machine.ts'
import { slurmMissing } from '../real/slurm-cluster.ts'

const [playbookCommand = ''] = blocksOf(
  section(read('docs/deploy/README.md'), (line) => line === '## Ansible'),
)

function requireProgram(ctx: Context, name: string): void {
  if (spawnSync('sh', ['-c', `command -v ${name}`]).status !== 0) ctx.skip(`needs ${name}`)
}

/** Returns the commands that copy the example to the current directory, for a host in `group`. */
function copyExample(directory: string, group: 'head' | 'compute'): string {
  return `cp -r ${directory}/. . && printf '[head]\\n[compute]\\n[${group}]\\n%s\\n' \\
    'b ansible_connection=local ansible_python_interpreter=/usr/bin/python3' >inventory`
}

/** Runs the documented command, and returns its output and the number of changed tasks. */
async function play(
  machine: Terminal,
  { options = '', fails = false } = {},
): Promise<{ readonly output: string; readonly changed: number }> {
  const { code, out: output } = await machine.attempt(
    'root',
    `LC_ALL=C.UTF-8 ANSIBLE_PIPELINING=1 ${playbookCommand.trim()} ${options} 2>&1`,
  )
  assert.equal(code, fails ? 2 : 0, output.slice(-5_000))
  return { output, changed: Number(/^b +: ok=\d+ +changed=(\d+)/m.exec(output)?.[1]) }
}

async function bootCampusMachine(ctx: Context, shared = ctx.tmp()): Promise<Account> {
  requireProgram(ctx, 'ansible-playbook')
  requireNamespaces(ctx)
  const machine = await bootMachine(ctx, {
    hostname: 'b',
    accounts: [],
    network: openStar(ctx, ['b']).within('b'),
    mounts: { '/admin/checkout': root, '/admin/shared': shared },
  })
  return machine.account('root')
}

/** Adds the queries of Ansible's systemd module, and of this test, to test/manual/systemctl. */
const systemctl = `#!/bin/sh
case $* in
  'show gridnode') echo LoadState=loaded; echo "ActiveState=$(/usr/bin/systemctl is-active gridnode)" ;;
  'is-enabled gridnode -l') exec /usr/bin/systemctl is-enabled gridnode ;;
  *MainPID*) cat /run/gridnode.pid ;;
  *) exec /usr/bin/systemctl "$@" ;;
esac
`

const compute = suite('Ansible role on a compute node')

compute('creates only the job accounts, and never changes their IDs', async (ctx) => {
  const account = await bootCampusMachine(ctx)
  const node = openTerminal('b', (script) => account.attempt(script))
  await node.quietly('root', copyExample('/admin/checkout/docs/deploy/ansible', 'compute'))
  await play(node)
  await node.run('root', 'test ! -e /opt/gridnode -a ! -e /etc/sudoers.d/gridnode')
  assert.equal((await play(node)).changed, 0)
  await node.run('root', 'sed -i s/7008/7009/ site.yml')
  assert.match((await play(node, { fails: true })).output, 'gridjob8 has UID 7008 and GID 7008')
  assert.match(await node.run('root', 'id gridjob8'), 'uid=7008(gridjob8) gid=7008(gridjob8)')
})

let head: Terminal

const asRoot = (command: string): Promise<string> => head.run('root', command)
/** The inviting site is on the same machine, under an account of its own. */
const atMember = (command: string): Promise<string> =>
  head.run(
    'other',
    `PATH=/opt/other/opt/gridnode/cli:$PATH; export GRIDNODE_DIR=~/site; ${command}`,
  )
const daemonPid = (): Promise<string> =>
  asRoot('systemctl is-active gridnode && systemctl show --value -p MainPID gridnode')
const configFiles = (): Promise<string> => asRoot('grep -r ^ /etc/gridnode | sort')

async function prepareHead(ctx: Context, shell: RootShell, shared: string): Promise<void> {
  if (slurmMissing().length > 0) ctx.skip(`needs ${slurmMissing().join(', ')}`)
  await buildPackages(ctx, ['deb'], shared)
  head = openTerminal('b', shell)
  await head.quietly(
    'root',
    `set -e
    ln -s /admin/shared/gridnode_*.deb gridnode.deb
    dpkg-deb --extract gridnode.deb /opt/other
    ${copyExample('/opt/other/opt/gridnode/docs/deploy/ansible', 'head')}
    useradd --create-home other
    cd /admin/checkout && /opt/other/opt/gridnode/node_modules/.bin/node test/manual/start-slurm.ts`,
  )
  await atMember(
    'gridnode init --found physics --scheduler none --listen /ip4/127.0.0.1/tcp/7701 ' +
      '--set market.window=15s a.example && gridnode start --wait 2>log && gridnode admin invite >token',
  )
  await asRoot('mv ~other/token .')
}

function testSetup(t: ReturnType<typeof suite>): void {
  t('the first run joins the federation, moves the root key and logs no secret', async () => {
    const { output } = await play(head, { options: '-vvv --diff' })
    for (const file of ['token', 'gridnode-root.key']) {
      const secret = await head.quietly('root', `cat ${file}`)
      for (const form of [secret.trim(), btoa(secret)]) assert.ok(!output.includes(form), file)
    }
    assert.equal(await asRoot('stat -c %a gridnode-root.key'), '600\n')
    await asRoot('test ! -e /srv/gridnode/keys/root.key && systemctl is-enabled gridnode')
  })

  t('a guest job runs on Slurm under a job account', async () => {
    await eventually(async () => (await atMember('gridnode sites')).includes('slurm'))
    const submit = "gridnode submit --quiet --sites b.example -- sh -c 'id'"
    const output = await atMember(`job=$(${submit}) && gridnode logs --follow $job`)
    assert.match(output, /^uid=700\d\(gridjob\d\)/m)
  })

  t('the second run changes nothing, and needs no token', async () => {
    await asRoot('rm token')
    const before = await daemonPid()
    const { output, changed } = await play(head)
    assert.equal([changed, await daemonPid()], [0, before], output)
  })
}

function testRestart(t: ReturnType<typeof suite>): void {
  t('keys can move between files, and a new port restarts the daemon', async () => {
    await asRoot(
      'cat templates/prices.toml >>templates/gridnode.toml && sed -i s/prices.toml// site.yml && ' +
        'sed -i s/7700/7702/g templates/gridnode.toml',
    )
    await play(head)
    assert.equal(await asRoot('ls /etc/gridnode/gridnode.d'), '')
    await asRoot(': </dev/tcp/127.0.0.1/7702')
  })
}

const campus = suite('Ansible role on a head node of the campus')

campus.before(async (ctx) => {
  const shared = ctx.tmp()
  const account = await bootCampusMachine(ctx, shared)
  await preparePackageHost(account, [])
  account.write('/usr/local/bin/systemctl', systemctl)
  await prepareHead(ctx, (script) => account.attempt(script), shared)
})

campus('check mode changes nothing on a new host', async () => {
  assert.ok((await play(head, { options: '--check' })).changed > 0)
  await asRoot('! id gridjob1 && test ! -e /opt/gridnode -a ! -e /var/cache/gridnode.deb')
})

testSetup(campus)

for (const [what, file, edit, message] of [
  ['an unknown key', 'prices.toml', 's/core_hour/core_huor/', /failed to validate.*core_huor/],
  ['a new site name', 'gridnode.toml', 's/b.example/c.example/', /a site cannot be renamed/],
] as const) {
  campus(`${what} is refused, and the site keeps running with its files`, async (ctx) => {
    const before = [await daemonPid(), await configFiles()]
    await asRoot(`sed -i.valid ${edit} templates/${file}`)
    ctx.after(async () => {
      await asRoot(`mv templates/${file}{.valid,}`)
    })
    assert.match((await play(head, { fails: true })).output, message)
    assert.equal([await daemonPid(), await configFiles()], before)
  })
}

campus('a new price is shown in check mode, and applied without a restart', async () => {
  const [pid, files] = [await daemonPid(), await configFiles()]
  await asRoot(`sed -i 's/"3 cr"/"4.25 cr"/' templates/prices.toml`)
  const { output, changed } = await play(head, { options: '--check --diff' })
  assert.match(output, '+core_hour = "4.25 cr"')
  assert.equal([changed, await configFiles()], [1, files], output)
  await play(head)
  assert.match(await head.run('gridnode', 'gridnode sites prices'), '4.25')
  assert.equal(await daemonPid(), pid)
})

campus('overflow is set up and removed, each only once, and is kept by default', async () => {
  const playWith = (more: string) => play(head, { options: `--tags gridnode_overflow ${more}` })
  const [on, off] = ['-e gridnode_overflow=true', '-e gridnode_overflow=false']
  const isAbsent = () =>
    asRoot('test ! -e /etc/gridnode-overflow -a ! -e /var/lib/gridnode-overflow')
  await playWith(`${on} --check`)
  await isAbsent()
  const first = await playWith(on)
  assert.equal(first.changed, 1)
  await addProxyNodes(head, first.output)
  const second = await playWith(on)
  assert.equal([second.changed, second.output.includes('Add to slurm.conf')], [0, false])
  assert.equal((await playWith('')).changed, 0)
  assert.equal((await playWith(`${off} --check`)).changed, 1)
  assert.match((await playWith(off)).output, 'Delete the lines of grid')
  await isAbsent()
  assert.equal((await playWith(off)).changed, 0)
})

testRestart(campus)

campus('a site that has lost its data is not created again', async () => {
  await asRoot('systemctl stop gridnode; rm -rf /srv/gridnode/* && touch gridnode-root.key')
  assert.match((await play(head, { fails: true })).output, 'restore a backup')
  await asRoot('test ! -e /srv/gridnode/keys')
})

const systemd = suite('Ansible role under systemd')

systemd.before(async (ctx) => {
  requireProgram(ctx, 'ansible-playbook')
  const { shell, shared } = bootVirtualMachine(ctx)
  await prepareHead(ctx, shell, shared)
})

testSetup(systemd)
testRestart(systemd)
