// Tests the logins of `gridnode sites connect` with a fake ssh. The campus tests the rest.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { duplexPair } from 'node:stream'
import { processTerminal } from '../../../cli/base/terminal.ts'
import { duplexOf } from '../../../cli/commands/remote/connect/duplex.ts'
import { openPrompts } from '../../../cli/commands/remote/connect/prompts.ts'
import { openRemoval, openRoster } from '../../../cli/commands/remote/connect/roster.ts'
import { runSite } from '../../../cli/commands/remote/connect/site-session.ts'
import { openSwitchboard } from '../../../cli/commands/remote/connect/switchboard.ts'
import { openWire, otherVersion, type Message } from '../../../cli/commands/remote/connect/wire.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'
import { program } from '../site.ts'

const t = suite('logins of sites connect')

/** Logins are slow, as with a password, and each connection is lost at once. */
const fakeSsh = `#!/bin/sh
case $* in *BatchMode*) echo 'Permission denied (password).' >&2; exit 255 ;; esac
while [ "$1" != -- ]; do shift; done
cd "$HOME"
mkdir prompt || touch mixed
sleep 1
rmdir prompt
echo "$2" >>logins
echo gridnode-login/1
`

t('[CONNECT-2] one site founds the federation, and only if no host is likely to have one', () => {
  const founders = (events: string): string => {
    const roster = openRoster(['a', 'b', 'c'])
    let found = ''
    for (const event of events.split(', ')) {
      const [site = '', kind] = event.split(' ')
      if (kind === 'empty' || kind === 'unreachable') roster.leave(site, kind === 'empty')
      else
        roster.arrive(site, {
          site,
          isMember: kind === 'member',
          start: ({ isFounder }) => void (found += isFounder ? site : ''),
        })
    }
    return found
  }
  for (const [events, expected] of Object.entries({
    'a new, b new': '',
    'c new, b new, a new': 'a',
    'a new, b new, c member': '',
    'a new, b unreachable, c unreachable': 'a',
    'a unreachable, b unreachable, c new': '',
    'a empty, b empty, c new': 'c',
    'a unreachable, b new, c new, a new': 'b',
    'a new, b new, c new, a empty': 'ab',
  }))
    assert.equal(founders(events), expected, events)
})

t('a site is removed only if all can be, unless that is forced', async () => {
  for (const [isForced, isReady] of [
    [false, false],
    [false, true],
    [true, false],
  ] as const) {
    const removal = openRemoval(['a', 'b'], isForced)
    const [mayProceed] = await Promise.all([removal.agree('a', true), removal.agree('b', isReady)])
    assert.equal(mayProceed, isForced || isReady)
  }
})

t('a site gets another setup only for a name that it does not list', async () => {
  const [[near, far], stop] = [duplexPair(), new AbortController()]
  const [roster, board] = [openRoster(['a', 'b', 'c']), openSwitchboard()]
  const ignore = (): void => undefined
  const setups: string[] = []
  const wire = openWire(far, {
    onMessage: (one) => {
      if (one.kind === 'setup') setups.push(one.sites.join())
    },
    onChannel: ignore,
    onClose: ignore,
  })
  const { signal } = stop
  const shared = { roster, board, signal, prompts: openPrompts(processTerminal(), signal) }
  const target = { host: 'a', name: 'a', settings: [], removal: undefined, report: ignore }
  const ended = runSite({ ...shared, ...target }, near).catch(ignore)
  wire.send({ kind: 'found', site: 'a', federation: 'f' })
  wire.send({ kind: 'hello', site: 'a', federation: 'f', ownSites: ['a', 'b'] })
  wire.send({ kind: 'up', federation: 'f' })
  await eventually(() => board.sitesUp().length === 1)
  for (const site of ['b', 'c']) roster.arrive(site, { site, isMember: false, start: ignore })
  await eventually(() => setups.includes('a,b,c'))
  stop.abort()
  wire.stop()
  await ended
  assert.equal(setups, ['a', 'a,b,c'])
})

t('either end reports another version if the exchange does not begin as expected', async (ctx) => {
  const [[near, far], { signal }] = [duplexPair(), new AbortController()]
  const ignore = (): void => undefined
  const site = openWire(far, { onMessage: ignore, onChannel: ignore, onClose: ignore })
  ctx.after(() => site.stop())
  site.send({ kind: 'hello', site: 'a', ownSites: [] })
  const shared = { roster: openRoster(['a']), board: openSwitchboard(), signal, report: ignore }
  const target = { host: 'a', name: 'a', settings: [], removal: undefined }
  const prompts = openPrompts(processTerminal(), signal)
  await assert.rejects(runSite({ ...shared, ...target, prompts }, near), /different versions/)

  const child = spawn(program, ['start', '--attached', '--dir', ctx.tmp()])
  const exited = once(child, 'exit')
  ctx.after(() => void child.kill())
  await once(child.stdout, 'data')
  const received = Promise.withResolvers<Message>()
  const stream = duplexOf({ readable: child.stdout, writable: child.stdin })
  const onClose = received.reject
  const laptop = openWire(stream, { onMessage: received.resolve, onChannel: ignore, onClose })
  ctx.after(() => laptop.stop())
  laptop.send({ kind: 'ping' })
  assert.equal(await received.promise, { kind: 'error', message: otherVersion, isFinal: true })
  await exited
})

t('[CONNECT-5] hosts that need a prompt log in one after another', async (ctx) => {
  const home = ctx.tmp()
  writeFileSync(join(home, 'ssh'), fakeSsh, { mode: 0o755 })
  writeFileSync(join(home, 'logins'), '')
  const child = spawn(program, ['sites', 'connect', 'a', 'b'], {
    env: {
      HOME: home,
      SSH_ASKPASS: 'false',
      SSH_ASKPASS_REQUIRE: 'force',
      PATH: `${home}:${process.env['PATH']}`,
    },
    stdio: 'ignore',
  })
  ctx.after(() => void child.kill())
  await eventually(() => new Set(readFileSync(join(home, 'logins'), 'utf8').match(/\w/g)).size > 1)
  child.kill()
  const [code] = await once(child, 'exit')
  assert.equal([code, existsSync(join(home, 'mixed'))], [0, false])
})

/** Runs the command without a terminal, and returns its output once that matches `expected`. */
async function unattended(ctx: Context, home: string, ssh: string, expected: RegExp, env = {}) {
  writeFileSync(join(home, 'ssh'), `#!/bin/sh\n${ssh}`, { mode: 0o755 })
  const child = spawn(program, ['sites', 'connect', 'a'], {
    env: { HOME: home, PATH: `${home}:${process.env['PATH']}`, ...env },
    stdio: ['ignore', 'pipe', 'ignore'],
    detached: true,
  })
  ctx.after(() => void child.kill())
  let out = ''
  child.stdout.on('data', (part) => (out += String(part)))
  await eventually(() => expected.test(out))
  return out
}

const worksOnce = 'mkdir "$HOME/worked" 2>/dev/null && exec echo gridnode-login/1'
const denies = (methods: string, status = 255): string =>
  `echo 'Permission denied (${methods}).' >&2; exit ${status}`
const askpass = { SSH_ASKPASS: 'false', SSH_ASKPASS_REQUIRE: 'force' }
const [retries, givesUp] = ['trying again in 30', 'restart this command']

for (const [host, ssh, outcome, env] of [
  ['has worked', `${worksOnce}\n${denies('publickey,password')}`, retries],
  ['has worked beside askpass', `${worksOnce}\n${denies('publickey,password')}`, retries, askpass],
  ['has worked, and ends the session', `${worksOnce}\n${denies('publickey', 1)}`, retries],
  ['accepts only keys', denies('publickey,gssapi-with-mic'), retries],
  ['accepts only keys, beside askpass', denies('publickey'), retries, askpass],
  ['asks for a password', denies('publickey,keyboard-interactive'), givesUp],
] as const)
  t(`[CONNECT-5] without a terminal, after a refusal by a host that ${host}`, async (ctx) => {
    const out = await unattended(ctx, ctx.tmp(), ssh, /Permission denied.*\n/, env)
    assert.match(out, new RegExp(`Permission denied.*; ${outcome}`))
  })

t('[CONNECT-5] a host prompts again after its shared connection has ended', async (ctx) => {
  const home = ctx.tmp()
  // The first command leaves a shared connection, which the second one uses once.
  const share = 'while [ "$1" != -S ]; do shift; done; touch "$2"'
  await unattended(ctx, home, `${share}\n${denies('password')}`, /Permission denied/)
  const ssh = `${worksOnce}
    case $* in *BatchMode*) ${denies('password')} ;; esac
    echo 'Permission denied after a prompt' >&2; exit 255`
  assert.match(await unattended(ctx, home, ssh, /Permission denied.*\n/, askpass), 'after a prompt')
})
