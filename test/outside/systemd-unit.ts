// Tests the daemon's unit and its drop-ins under a real systemd, in a virtual machine. Each test
// continues with the daemon and the task that the previous one has left.
// time limit: 3600 s

import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { bundleProgram } from '../../cli/build/bundle.ts'
import { root } from '../docs/pages.ts'
import { assert, suite } from '../harness.ts'
import { openTerminal, type Terminal } from '../manual/terminal.ts'
import { bootVirtualMachine } from '../manual/virtual-machine.ts'

const t = suite('the daemon under systemd')
const units = '/admin/checkout/docs/deploy/systemd'
const dropIns = '/etc/systemd/system/gridnode.service.d'
const watchdogSeconds = 60
let site: Terminal
let [job, task] = ['', '']

const asRoot = (script: string) => site.run('root', `set -e\n${script}`)
const asService = (script: string) => site.run('gridnode', script)
const property = (name: string): string => `$(systemctl show --value -p ${name} gridnode)`
const mainPid = async (): Promise<string> => (await asRoot(`echo ${property('MainPID')}`)).trim()
/** A script for the machine, whose commands have a deadline. */
const until = (condition: string): string => `until ${condition}; do sleep 2; done`
const assertTaskLives = () => asRoot(`kill -0 ${task}`)

t.before(async (ctx) => {
  const { shell, shared } = bootVirtualMachine(ctx)
  await bundleProgram(root, join(shared, 'program'))
  mkdirSync(join(shared, 'program/node_modules'))
  site = openTerminal('b', shell)
  await asRoot(`cp -r /admin/shared/program /opt/gridnode && chmod -R a+rX /opt/gridnode
    mount --bind /admin/checkout/node_modules /opt/gridnode/node_modules
    ln -s /opt/gridnode/cli/gridnode /usr/local/bin/
    echo 'export GRIDNODE_DIR=/srv/gridnode' >/etc/profile.d/gridnode.sh
    useradd --create-home gridnode
    install -d -o gridnode -g gridnode /srv/gridnode /shared/gridnode
    cp ${units}/gridnode.service /etc/systemd/system/ && mkdir ${dropIns}
    printf '%s\\n' [Unit] StartLimitBurst=20 [Service] WatchdogSec=${watchdogSeconds} RestartSec=1 \\
      LimitCORE=0 >${dropIns}/test.conf`)
  await asService(`gridnode init --found f --cores 1 --memory 512MiB \\
    --listen /ip4/127.0.0.1/tcp/7700 --set accounts.in_place=false \\
    --set 'scheduler.sandbox="bubblewrap"' a.example`)
})

t('the daemon responds when its start returns, and reloads its config', async () => {
  await asRoot('systemctl start gridnode')
  assert.match(await asService('gridnode offers'), 'a.example')
  await asRoot('systemctl reload gridnode')
})

t('a task in bubblewrap survives a restart', async () => {
  const script = 'echo began; until [ -e go ]; do sleep 1; done'
  job = (await asService(`gridnode submit --quiet --memory 64MiB -- sh -c '${script}'`)).trim()
  await asService(until(`gridnode logs ${job} | grep -q began`))
  task = (await asRoot('pgrep -o -x bwrap')).trim()
  const before = await mainPid()
  await asRoot('systemctl restart gridnode')
  assert.ok(![before, '0'].includes(await mainPid()), 'a new daemon runs')
  await assertTaskLives()
})

t('gridnode stop deactivates the unit, unless that would restart the daemon', async () => {
  assert.match(await asRoot('gridnode stop'), 'systemctl start gridnode.service')
  await asRoot(until(`[ ${property('ActiveState')} = inactive ]`))
  await assertTaskLives()
  await asRoot(`printf '[Service]\\nRestart=always\\n' >${dropIns}/always.conf
    systemctl daemon-reload && systemctl start gridnode`)
  const before = await mainPid()
  const refused = await site.attempt('root', 'gridnode stop')
  await asRoot(`rm ${dropIns}/always.conf && systemctl daemon-reload`)
  assert.match(refused.err, 'would restart')
  assert.equal(await mainPid(), before)
})

t('the watchdog replaces only a daemon that hangs, and keeps the task', async () => {
  const before = await mainPid()
  const isReplaced = `[ ${property('MainPID')} != ${before} ]`
  const watchedUs = `${property('WatchdogTimestampMonotonic')} - ${property('ActiveEnterTimestampMonotonic')}`
  await asRoot(until(`${isReplaced} || ((${watchedUs} > ${watchdogSeconds * 1e6}))`))
  assert.equal(await mainPid(), before)
  await asRoot(`kill -STOP ${before}; ${until(`${isReplaced} && systemctl -q is-active gridnode`)}`)
  await assertTaskLives()
})

t('the task has run once, to its end', async () => {
  await asRoot(`touch "/proc/$(pgrep -n -u gridnode -f 'until \\[ -e go')/cwd/go"`)
  assert.equal(await asService(`gridnode wait ${job} >&2 && gridnode logs ${job}`), 'began\n')
})

t('the daemon starts with each drop-in, and stops without an error', async () => {
  await asService(`sed -i 's/^sandbox = .*/sandbox = "none"/' /srv/gridnode/gridnode.toml`)
  for (const name of ['batch', 'setuid']) {
    await asRoot(`cp ${units}/${name}.conf ${dropIns}
      systemctl daemon-reload && systemctl restart gridnode`)
    assert.match(await asService('gridnode offers'), 'a.example')
  }
  assert.equal(await asRoot(`systemctl stop gridnode; echo ${property('Result')}`), 'success\n')
})
