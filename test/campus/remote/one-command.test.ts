// Leads from a laptop and two ordinary accounts to a batch script at the other center, and then
// through a sleeping laptop, an upgrade, a full quota and the removal. The tests build on each other.

import { assert, eventually, invariant, suite } from '../../harness.ts'
import type { CampusSite, User } from '../campus.ts'
import type { Account } from '../machine.ts'
import { openOwnAccounts, password, sshdLog, type OwnAccounts } from './own-accounts.ts'

const t = suite('campus: from a laptop to two clusters')

const script = `#!/bin/bash
#SBATCH -t 20 --mem=100M
module load counter
cd $HOME/project
count reads.fa >>$HOME/project/counts
`

let centers: OwnAccounts
let laptop: Account
let alpha: User
let beta: User
/** The length of the output that earlier steps have read. */
let seen = 0

t.before(async (ctx) => {
  centers = await openOwnAccounts(ctx)
  ;[laptop, alpha, beta] = [centers.laptop, centers.alpha.user('ada'), centers.beta.user('ada')]
  const root = centers.alpha.user('root')
  root.write('/apps/counter/1/bin/count', `#!/bin/sh\ngrep -c '^>' "$1"\n`)
  root.write('/apps/modulefiles/counter/1', '#%Module1.0\nprepend-path PATH /apps/counter/1/bin\n')
  alpha.write('project/job.sh', script)
  alpha.write('project/reads.fa', '>a\nACGT\n>b\nTTGA\n')
  await laptop.run('mkfifo keys')
})

const screen = (): string => laptop.read('screen').slice(seen)
const type = (line: string): Promise<string> => laptop.run(`echo ${line} >keys`)
const shows = (pattern: RegExp): Promise<unknown> =>
  eventually(() => (assert.match(screen(), pattern, screen()), true))
const logged = (site: CampusSite, text: string): number =>
  site.user('root').read(sshdLog).split(text).length - 1
const onBeta = (command: string): Promise<string> => centers.beta.user('root').run(command)

async function connect(hosts: string): Promise<void> {
  seen = 0
  const command = `echo $$ >pid; exec gridnode sites connect ${hosts}`
  await laptop.run(`: >screen; script -qfec '${command}' /dev/null <>keys >screen 2>&1 &`)
}

const disconnect = (): Promise<string> =>
  laptop.run('pid=$(cat pid); kill $pid; while kill -0 $pid; do sleep 0.1; done')

const countsAre = (text: string): Promise<unknown> =>
  eventually(() => alpha.exists('project/counts') && alpha.read('project/counts') === text)

t(
  '[CONNECT-3] [CONNECT-5] a full quota and a missing terminal are named with remedies',
  async () => {
    await centers.alpha.user('root').run('mount -o remount,size=5m /home/ada')
    const { code, err } = await laptop.attempt('setsid -w gridnode sites connect alpha beta')
    await centers.alpha.user('root').run('mount -o remount,size=1g /home/ada')
    assert.equal(code, 1)
    assert.match(err, /alpha: cannot install.*free some of your quota/)
    assert.match(err, /beta: .*no terminal for a prompt/)
    assert.equal(await alpha.run('ls -A .local/share/gridnode'), '')
  },
)

const findPause = 'pgrep -of "^sh -c trap.* pause$"'

t('[CONNECT-4] one command sets up both centers, and a script runs at the other', async () => {
  await connect('alpha beta')
  await shows(/password: /)
  await type(password)
  let answered = 0
  await eventually(async () => {
    const prompt = screen().match(/\(yes, no\)|\(Enter: none\)/g)?.[answered]
    if (prompt) await type(prompt.includes('yes') ? 'yes' : '').then(() => (answered += 1))
    for (const host of ['alpha', 'beta']) assert.match(screen(), `${host}: next:`, screen())
    return true
  })
  assert.match(screen(), /licens/)
  await alpha.run('sbatch -N 2 --exclusive -t 600 -o /dev/null --wrap "sleep infinity"')
  await alpha.run('~/.gridnode/bin/sbatch job.sh', { cwd: 'project' })
  await countsAre('2\n')
  assert.match(await laptop.run('gridnode login ssh://beta'), 'You are ada at beta')
  for (const site of [centers.alpha, centers.beta])
    assert.equal([logged(site, 'Accepted'), logged(site, 'Failed')], [1, 0])
})

t(
  '[CONNECT-5] after a sleep, an unanswered prompt delays no other host and is not repeated',
  async () => {
    // A process that dies of a signal from outside would make the run invalid.
    const pause = 'sh -c "trap exit TERM; while sleep 0.2; do :; done" pause'
    await alpha.run(`sed '/^count/i ${pause}' job.sh | ~/.gridnode/bin/sbatch`, {
      cwd: 'project',
    })
    await eventually(async () => (await beta.attempt(findPause)).code === 0)
    seen += screen().length
    // The centers have closed the connections by the time the laptop wakes.
    await laptop.run('for one in .config/gridnode/ssh/*; do ssh -F none -S $one -O exit host; done')
    await shows(/password: /)
    await shows(/alpha is up/)
    assert.notMatch(screen(), '\x1b[K', 'no output erases the prompt')
    const closed = logged(centers.beta, 'preauth')
    await laptop.run('kill $(pgrep -P $(cat pid) -f " beta ")')
    await shows(/beta: .*press Enter/)
    seen += screen().length
    await type('')
    await shows(/password: /)
    await type(password)
    await shows(/beta is up/)
    assert.equal(logged(centers.beta, 'preauth'), closed + 1)
  },
)

t('[CONNECT-3] a running job survives a full quota and the upgrade of its host', async () => {
  await disconnect()
  await laptop.run(`sed -i 's/"version": "[^"]*"/"version": "99.0.0"/' program/package.json`)
  await onBeta('mount -o remount,size=$(($(df -B1 --output=used /home/ada | tail -1))) /home/ada')
  await connect('beta')
  await shows(/cannot install gridnode 99.0.0.*quota.*stays in use/)
  await onBeta('mount -o remount,size=1g /home/ada')
  await shows(/beta is up/)
  await disconnect()
  await connect('beta')
  await shows(/beta is up/)
  await disconnect()
  assert.match(await beta.run('~/.gridnode/bin/gridnode --version'), '99.0.0')

  const refused = await laptop.attempt('gridnode sites connect --remove alpha beta')
  invariant(() =>
    assert.ok(refused.code === 1 && alpha.exists('.gridnode') && beta.exists('.gridnode')),
  )
  await beta.run(`kill $(${findPause})`)
  await laptop.run('cp /opt/gridnode/package.json program')
  await connect('alpha beta')
  await shows(/99.0.0 there is newer/)
  await countsAre('2\n2\n')
})

t('a submission from a full home names the remedy', async () => {
  await alpha.run('cp -r project $SCRATCH/')
  const resize = (size: string) =>
    centers.alpha.user('root').run(`mount -o remount,size=${size} /home/ada`)
  await resize('$(($(df -B1 --output=used /home/ada | tail -1) + 65536))')
  const { code, err } = await alpha.attempt(
    'cat /dev/zero >filler 2>/dev/null; cd $SCRATCH/project; ~/.gridnode/bin/sbatch -M beta job.sh',
  )
  await resize('1g')
  assert.equal(code, 1)
  assert.match(err, /free .*(space|quota)/i)
})

t('one command removes everything', async () => {
  await disconnect()
  await laptop.run('gridnode sites connect --remove --force alpha beta')
  for (const user of [alpha, beta])
    assert.equal(await user.run('find ~ $SCRATCH -name "*gridnode*"'), '')
  assert.equal(await laptop.run('find .config/gridnode -mindepth 2'), '')
})
