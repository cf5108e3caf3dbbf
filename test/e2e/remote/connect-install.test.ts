// Tests how `gridnode sites connect` installs the program, with login shells as sshd starts them.

import { execFileSync, spawn } from 'node:child_process'
import { mkdirSync, readdirSync, readlinkSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import type { Socket } from 'node:net'
import { dirname, join } from 'node:path'
import { inAnyShell } from '../../../cli/base/remote/ssh.ts'
import {
  describeHost,
  provideProgram,
  runStep,
  type Installer,
} from '../../../cli/commands/remote/connect/install.ts'
import { openPayload, type Payload } from '../../../cli/commands/remote/connect/payload.ts'
import {
  loader,
  loaderMarker,
  openShell,
} from '../../../cli/commands/remote/connect/remote-shell.ts'
import { openPreflight } from '../../../cli/commands/remote/connect/roster.ts'
import { assert, suite, type Context } from '../../harness.ts'

const t = suite('installation by sites connect')

const real = openPayload(new AbortController().signal)
const base = '.local/share/gridnode'

function labeled(version: string): Payload {
  return { ...real, version, hash: async () => '0' }
}

function write(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text, { mode: 0o755 })
}

async function logIn(ctx: Context, home: string, name = 'bash') {
  const child = spawn('sh', ['-c', 'exec "$SHELL" -c "$0" <&3 >&3 3>&-', inAnyShell(loader)], {
    env: { HOME: home, SHELL: `/usr/bin/${name}`, PATH: '/usr/bin:/bin' },
    cwd: home,
    stdio: ['ignore', 'ignore', 'inherit', 'pipe'],
  })
  child.stdio[3]!.on('error', () => undefined)
  const shell = openShell({ child, socket: child.stdio[3] as Socket })
  ctx.after(() => shell.close(0))
  await shell.read(loaderMarker)
  return { shell, facts: await describeHost(shell) }
}

/** Returns the notes, followed by the selected program or the error. */
async function provide(
  ctx: Context,
  home: string,
  payload: Payload,
  more = {},
  options: Partial<Installer> = {},
): Promise<string> {
  const { shell, facts: found } = await logIn(ctx, home)
  const facts = new Map([...found, ...Object.entries<string>(more)])
  const notes: string[] = []
  const result = await provideProgram({
    shell,
    facts,
    payload,
    note: (one) => notes.push(one),
    ...options,
  }).catch(String)
  return [...notes, result].join('\n')
}

const posix = `printf Welcome; export PATH="$HOME/tools:$PATH" CENTER="it's \\$here"\n`
for (const [name, file, text] of [
  ['bash', '.bash_profile', `read answer; ${posix}`],
  ['bash', '.profile', `${posix}exec zsh\n`],
  ['zsh', '.zprofile', posix],
  ['ksh', '.profile', posix],
  [
    'tcsh',
    '.login',
    `set noclobber\necho Welcome\nsetenv PATH "$HOME/tools:$PATH"\nsetenv CENTER "it's "'$here'\n`,
  ],
  [
    'fish',
    '.config/fish/config.fish',
    `printf Welcome\nstatus is-login; and set -gx PATH ~/tools $PATH; and set -gx CENTER "it's \\$here"\n`,
  ],
] as const) {
  t(`[CONNECT-4] the program gets the variables that ${name} sets in ${file}`, async (ctx) => {
    const home = join(ctx.tmp(), 'my home')
    write(join(home, file), text)
    write(join(home, 'tools/gridnode'), '#!/bin/sh\necho "<$* $CENTER $GRIDNODE_DIR>"\n')
    const { shell } = await logIn(ctx, home, name)
    await shell.write('start own\n')
    assert.equal((await shell.read(/<(.*)>/))[1], `start --attached it's $here ${home}/.gridnode`)
  })
}

t('[CONNECT-3] upgrades are atomic, never go back, and keep what is in use', async (ctx) => {
  const home = join(ctx.tmp(), 'my home')
  mkdirSync(home)
  const versions = join(home, base, 'connect-versions')
  assert.match(await provide(ctx, home, labeled('1.0.0')), /installed; .*\nmanaged$/)
  assert.equal(await provide(ctx, home, labeled('1.0.0')), 'checking the program\nmanaged')
  assert.match(await provide(ctx, home, labeled('0.9.0')), /1.0.0 there is newer.*\nmanaged$/)

  const archive = await real.program(`linux-${process.arch}`)
  const half = archive.subarray(0, archive.length >> 1)
  const { shell } = await logIn(ctx, home)
  await shell.write(`receive ${archive.length} .\n`)
  await shell.write(half)
  await shell.close(60_000)
  const damaged = { ...labeled('2.0.0'), program: async () => half }
  assert.match(await provide(ctx, home, damaged), /cannot install.*1.0.0 stays in use\nmanaged$/)
  assert.equal(readdirSync(join(home, base)), ['connect-versions', 'current'])

  const agent = spawn('tail', ['-f', join(versions, '1.0.0+0/package.json')], { stdio: 'ignore' })
  ctx.after(() => void agent.kill())
  writeFileSync(join(versions, '1.0.0+0/cli/gridnode'), '#!/bin/sh\nexit 1\n')
  for (const minor of [8, 9, 10, 11]) await provide(ctx, home, labeled(`1.${minor}.0`))
  const links = readdirSync(versions, { withFileTypes: true }).filter((one) => !one.isDirectory())
  assert.equal(
    links.map(({ name }) => name),
    ['1.8.0+0'],
  )
  rmSync(join(versions, '1.9.0+0/lib'), { recursive: true })
  for (const old of ['1.0.0+0', '1.8.0+0', '1.9.0+0']) {
    const printed = execFileSync(join(versions, old, 'cli/gridnode'), ['--version'])
    assert.match(String(printed), real.version)
  }
  rmSync(join(versions, '1.11.0+0/lib/main.js'))
  assert.match(await provide(ctx, home, labeled('1.11.0')), /installed; .*\nmanaged$/)

  await runStep((await logIn(ctx, home)).shell, 'uninstall')
  assert.equal(readdirSync(join(home, '.local'), { recursive: true }), ['bin', 'share'])
})

t('a Node that does not start at the cluster is reported, and nothing stays', async (ctx) => {
  const [home, cwd] = [ctx.tmp(), ctx.tmp()]
  write(join(cwd, 'bin/node'), '#!/bin/sh\necho libatomic.so.1: not found >&2; exit 127\n')
  const node = async () => execFileSync('tar', ['-czf', '-', '.'], { cwd })
  const printed = await provide(ctx, home, { ...labeled('1.0.0'), node })
  assert.match(printed, /does not start there[^]*Install the package libatomic/)
  assert.equal(readdirSync(join(home, base)), [])
})

t('an older version is installed once the link to the newer one is deleted', async (ctx) => {
  const home = ctx.tmp()
  const current = join(home, base, 'current')
  write(join(home, '.gridnode/gridnode.toml'), '')
  await provide(ctx, home, labeled('1.1.0'))
  rmSync(current)
  assert.match(await provide(ctx, home, labeled('1.0.0')), /installed; .*\nmanaged$/)
  assert.equal(readlinkSync(current), 'connect-versions/1.0.0+0')
})

t("[CONNECT-3] a site's own installation is replaced only through its link", async (ctx) => {
  const home = ctx.tmp()
  const [link, own] = [join(home, '.local/bin/gridnode'), join(home, 'own')]
  write(join(home, '.gridnode/gridnode.toml'), '')
  for (const path of [link, own]) write(path, '#!/bin/sh\necho gridnode 1.0.0\n')
  assert.match(await provide(ctx, home, labeled('1.1.0')), /is version 1.0.0; upgrade it.*\nown$/)
  rmSync(link)
  symlinkSync(own, link)
  assert.equal(await provide(ctx, home, labeled('1.0.0')), 'own')
  assert.match(await provide(ctx, home, labeled('1.1.0'), { system: 'Linux ppc64le' }), /\nown$/)
  assert.match(await provide(ctx, home, labeled('1.1.0')), /\nmanaged$/)
  assert.equal(readlinkSync(link), join(home, base, 'current/cli/gridnode'))
})

/** As on a laptop that has the programs in C for no other platform than `platform`. */
function onlyFor(platform: string, version: string): Payload {
  const missing = [{ name: 'recorder', detail: 'none was built' }] as const
  return { ...labeled(version), missing: (one) => (one === platform ? [] : missing) }
}

function homeWithBrokenCompiler(ctx: Context): string {
  const home = ctx.tmp()
  write(join(home, '.profile'), 'PATH=$HOME/tools:$PATH\n')
  write(join(home, 'tools/cc'), '#!/bin/sh\nexec /usr/bin/cc -nostdinc "$@"\n')
  return home
}

t('[CONNECT-6] if one cluster cannot get the recorder, no cluster is changed', async (ctx) => {
  const homes = { a: ctx.tmp(), b: homeWithBrokenCompiler(ctx) }
  const systems = { a: {}, b: { system: `Linux ${process.arch === 'x64' ? 'aarch64' : 'x86_64'}` } }
  const [payload, preflight] = [
    onlyFor(`linux-${process.arch}`, '1.0.0'),
    openPreflight(['a', 'b', 'c']),
  ]
  const visit = (host: 'a' | 'b') =>
    provide(ctx, homes[host], payload, systems[host], {
      agree: (isReady) => preflight.agree(host, isReady),
    })
  const first = visit('a')
  assert.match(
    await visit('b'),
    /none was built.*cannot compile it either \(.*asm\/ptrace.h.*--force$/,
  )
  preflight.end('c')
  assert.match(await first, /nothing is changed, because the recorder is missing for b$/)
  assert.equal([readdirSync(homes.a), readdirSync(homes.b)], [[], ['.profile', 'tools']])

  preflight.begin('b')
  const second = visit('a')
  preflight.end('b')
  assert.match(await second, /installed; .*\nmanaged$/)
})

t(
  "[CONNECT-6] a cluster's compiler or --force suffices, and a site keeps its program",
  async (ctx) => {
    const home = homeWithBrokenCompiler(ctx)
    const forced = await provide(ctx, home, onlyFor('', '1.0.0'), {}, { isForced: true })
    assert.match(forced, /warning: .*without the recorder.*\ninstalling[^]*\nmanaged$/)
    const agreed: boolean[] = []
    const agree = async (isReady: boolean) => (agreed.push(isReady), [])
    const kept = await provide(ctx, home, onlyFor('', '1.1.0'), {}, { agree })
    assert.match(kept, /without the recorder.*Version 1.0.0 stays in use\nmanaged$/)
    assert.equal(agreed, [true])
    rmSync(join(home, 'tools/cc'))
    assert.match(
      await provide(ctx, home, onlyFor('', '1.1.0')),
      /^checking.*\ninstalling.*\ninstalled.*\nmanaged$/,
    )
  },
)

t('a system on which Node does not run gets a remedy and no files', async (ctx) => {
  const home = ctx.tmp()
  for (const more of [{ system: 'Linux ppc64le' }, { libc: 'glibc 2.17' }, { libc: '' }])
    assert.match(
      await provide(ctx, home, real, more),
      /glibc 2.28 or later.*install gridnode there/,
    )
  assert.equal(readdirSync(home), [])
})

t('an installation without the native packages of a platform names the package file', async () => {
  await assert.rejects(
    real.hash('linux-s390x'),
    /this installation has no \S+ for linux-s390x; install gridnode from a package file/,
  )
})
