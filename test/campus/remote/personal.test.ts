// Tests personal sites that have their own installation, and a cluster that is added to them. The
// three clusters accept only ssh, and can open no connections. The user's name at beta is bob.

import { assert, eventually, invariant, suite } from '../../harness.ts'
import { openCampus, type Campus, type CampusSite, type User } from '../campus.ts'
import type { Account } from '../machine.ts'
import { admitOnlySsh } from './own-accounts.ts'

const t = suite('campus: personal sites')

const clusters = { alpha: 'slurm', beta: 'sge', gamma: 'embedded' } as const
type Cluster = keyof typeof clusters
const names = Object.keys(clusters) as Cluster[]

let campus: Campus
let laptop: Account
const at = (name: Cluster): User =>
  campus.site(clusters[name]).user(name === 'beta' ? 'bob' : 'ada')
const addressOf = (name: Cluster): string => campus.network.listen(clusters[name]).split('/')[2]!

t.before(async (ctx) => {
  campus = await openCampus(ctx, { withoutDaemons: true, machines: ['laptop'] })
  laptop = await campus.boot('laptop')
  const key = await laptop.run(
    "ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519; cat .ssh/*.pub",
    {
      cwd: await laptop.run('mkdir -m 700 .ssh; printf %s ~'),
    },
  )
  const hosts = names.map(
    (one) => `Host ${one}\nHostName ${addressOf(one)}\nUser ${at(one).name}\n`,
  )
  laptop.write('.ssh/config', `StrictHostKeyChecking no\nLogLevel ERROR\n${hosts.join('')}`)
  await Promise.all(names.map((name) => prepare(campus.site(clusters[name]), at(name), key)))
})

async function prepare(site: CampusSite, user: User, key: string): Promise<void> {
  await admitOnlySsh(site.user('root'))
  user.write('.ssh/authorized_keys', key)
  user.write('.bashrc', 'echo Welcome\ncase $- in *i*) ;; *) return ;; esac\n')
  user.write('.profile', 'PATH=$HOME/.local/bin:$PATH\n')
}

const disconnect = (): Promise<string> =>
  laptop.run('pid=$(cat connect.pid); kill $pid; while kill -0 $pid; do sleep 0.1; done')

async function connect(hosts = names, options = ''): Promise<void> {
  const command = `: >connect.log; gridnode sites connect ${options} ${hosts.join(' ')}`
  await laptop.run(`${command} >connect.log 2>&1 </dev/null & echo $! >connect.pid`)
  await eventually(
    () => {
      const log = laptop.read('connect.log')
      assert.match(log, new RegExp(`connected: ${hosts.map(() => '\\w+').join(', ')}`), log)
      return true
    },
    { what: 'all sites are connected' },
  )
  await eventually(
    async () => (await peersOf('alpha')).match(/ up\b/g)?.length === hosts.length - 1,
  )
}

const peersOf = (name: Cluster): Promise<string> => at(name).run('gridnode sites peers')
const daemonsOf = async (name: Cluster): Promise<string> =>
  (await at(name).attempt('pgrep -u $USER -f "main.js star[t]"')).out.trim()

t('sites that have their own installation are connected', async () => {
  for (const [name, list] of [
    ['alpha', 'alpha,beta'],
    ['beta', 'alpha,beta,gamma'],
  ] as const) {
    await at(name).run(`set -e; mkdir -p .local/bin; ln -s /opt/gridnode/cli/gridnode .local/bin/
      sed -i '1i export PATH=$HOME/.local/bin:$PATH' .bashrc; gridnode init --personal ${list} ${name}`)
  }
  await connect(['alpha', 'beta'], 'gamma')
  await eventually(() => /gamma: .*scheduler.kind=embedded/.test(laptop.read('connect.log')))
  // The setup may restart alpha's daemon at this moment.
  await eventually(async () => / up\b/.test(await peersOf('alpha')), {
    what: 'a host that is not set up stops no other',
  })
  await disconnect()
})

t(
  '[CONNECT-1] [CONNECT-2] a cluster is added by naming it, and jobs run at all three',
  async () => {
    await connect(names, '--set gamma:scheduler.kind=embedded')
    await eventually(async () =>
      /beta[^]*gamma|gamma[^]*beta/.test(await at('alpha').run('gridnode sites')),
    )
    await eventually(() => at('alpha').exists('.gridnode/setup/probed'))
    await at('alpha').run('gridnode submit --array 1-24 --fetch results -- hostname')
    await laptop.run(
      'gridnode login ssh://alpha && gridnode submit --sites beta --fetch name -- id -un',
    )
    assert.equal(laptop.read('name/stdout'), 'bob\n')
    const hosts = await at('alpha').run('cat results/*/stdout')
    assert.equal(hosts.trim().split('\n').length, 24)
    for (const host of [/^n[12]$/m, /^sge-head$/m]) assert.match(hosts, host)
    for (const name of names) assert.match(await at(name).run('gridnode health'), /^OK/)
  },
)

t('large files pass between two clusters that joined through a third', async () => {
  await at('beta').run(`set -e; head -c 20M /dev/urandom >data
    gridnode submit --sites gamma --in data --out copy --fetch big -- sh -c 'cat data data >copy'
    cat data data | cmp - big/copy`)
})

t(
  'a task runs once although its daemons are killed, and the laptop is off when it ends',
  async () => {
    const [alpha, beta] = [at('alpha'), at('beta')]
    const script = `echo run >>${beta.home}/runs; until test -e ${beta.home}/go; do sleep 0.2; done; echo result; : >${beta.home}/over`
    const job = (await alpha.run(`gridnode submit -q --sites beta -- sh -c '${script}'`)).trim()
    await eventually(() => beta.exists('runs'))
    const killed = await daemonsOf('beta')
    await beta.run(`kill -KILL ${killed}`)
    await eventually(() => /beta: connection closed[^]*beta is up/.test(laptop.read('connect.log')))
    assert.match(laptop.read('connect.log'), /beta: connection closed; trying again in 1s/)

    await laptop.run('kill -KILL $(cat connect.pid)')
    for (const name of names) await eventually(async () => (await daemonsOf(name)) === '')
    assert.match(beta.read('.gridnode/daemon.log'), /the site has stopped/)
    beta.write('go', '')
    await eventually(() => beta.exists('over'))
    await connect()
    assert.equal(await alpha.run(`gridnode wait ${job} >&2; gridnode logs ${job}`), 'result\n')
    invariant(() => assert.equal(beta.read('runs'), 'run\n'))
  },
)

t("[ACCOUNT-1] another user's jobs are refused, even from a site that was invited", async () => {
  const [ada, bob] = [at('alpha'), campus.site('slurm').user('bob')]
  const program = '/opt/gridnode/cli/gridnode'
  const direct = await bob.attempt(`${program} submit --dir ${ada.home}/.gridnode -- id`)
  invariant(() => assert.ok(direct.code !== 0))
  const token = await ada.run('gridnode admin invite')
  await bob.run(`${program} init --scheduler none --listen none --join - guest`, { input: token })
  await bob.run(`${program} start --wait 2>daemon.log`)
  await eventually(async () => (await bob.run(`${program} sites`)).includes('alpha'))
  const job = (
    await bob.run(`${program} submit -q --sites alpha -- touch ${ada.home}/guest`)
  ).trim()
  await eventually(async () => (await bob.run(`${program} why ${job}`)).includes('personal site'))
  invariant(() => assert.ok(!ada.exists('guest')))
  const shared = await ada.attempt(
    'gridnode init --dir other --personal a,b --set api.socket_mode=0660 a',
  )
  assert.match(shared.err, /socket_mode.*would let other users run jobs as you/)
})

t('stopping the command stops the daemons', async () => {
  await disconnect()
  for (const name of names) assert.equal(await daemonsOf(name), '')
})
