// Tests the Node that an archive or `sites connect` brings: which one is taken, its download from a
// local server, and its start on a system without libatomic.

import { execFileSync, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { machine as ownMachine } from 'node:os'
import { join } from 'node:path'
import {
  downloadNode,
  isPortable,
  linkNode,
  runtimeDirectory,
  writeNode,
} from '../../../cli/commands/remote/connect/node-runtime.ts'
import { machineOf, machines } from '../../../node/system/c-programs.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('the included Node')
const machine = machineOf(ownMachine())!

t('a program is not portable to another CPU, or with libraries that RHEL 8 lacks', (ctx) => {
  const cwd = ctx.tmp()
  const isPortableWith = (source: string, ...flags: string[]): boolean => {
    writeFileSync(join(cwd, 'a.c'), `${source}\nvoid _start(void) { use(); }\n`)
    execFileSync('cc', ['-nostartfiles', 'a.c', '-Wl,--no-as-needed', ...flags], { cwd })
    return isPortable(join(cwd, 'a.out'), machine)
  }
  const calling = (name: string) => `int ${name}(); void use(void) { ${name}(); }`
  assert.equal(isPortableWith(calling('getpid')), true)
  const other = machines.find((one) => one !== machine)!
  assert.equal(isPortable(join(cwd, 'a.out'), other), false)
  assert.equal(isPortableWith(calling('getpid'), '-l:libz.so.1'), false)
  assert.equal(isPortableWith(calling('getpid'), '-Wl,--dynamic-linker=/store/ld-linux.so'), false)
  // These symbols are from glibc 2.30 and GLIBCXX_3.4.29.
  assert.equal(isPortableWith(calling('gettid')), false)
  const recent = calling('_ZSt28__throw_bad_array_new_lengthv')
  assert.equal(isPortableWith(recent, '-l:libstdc++.so.6'), false)
})

t('a download is used only if it has the pinned digest', async (ctx) => {
  const [cwd, name] = [ctx.tmp(), 'node-v26.0.0-linux-arm64']
  mkdirSync(join(cwd, name, 'bin'), { recursive: true })
  writeFileSync(join(cwd, name, 'bin/node'), 'program')
  writeFileSync(join(cwd, name, 'LICENSE'), 'license')
  const archive = execFileSync('tar', ['-czf', '-', name], { cwd })
  const server = createServer(({ url }, response) => {
    if (url === `/dist/v26.0.0/${name}.tar.gz`) response.end(archive)
    else response.writeHead(404).end()
  }).listen(0, '127.0.0.1')
  ctx.after(() => server.close().closeAllConnections())
  await once(server, 'listening')
  const mirror = `http://127.0.0.1:${(server.address() as AddressInfo).port}/dist/`
  const pinned = (digest: string) => ({
    mirror,
    release: { version: 'v26.0.0', digests: { aarch64: digest, x86_64: digest } },
  })
  const { program, license } = await downloadNode('aarch64', pinned(sha256Hex(archive)))
  assert.equal([String(program), license], ['program', 'license'])
  await assert.rejects(downloadNode('aarch64', pinned(sha256Hex('other'))), /expected the SHA-256/)
  await assert.rejects(downloadNode('x86_64', pinned('')), /linux-x64.tar.gz: HTTP status 404/)
})

t(
  'runs without libatomic, and the launcher names the library if it was not included',
  async (ctx) => {
    if (process.getuid?.() !== 0) ctx.skip('needs root, to hide the library')
    if (!isPortable(process.execPath, machine)) ctx.skip('needs a Node.js from nodejs.org')
    const top = ctx.tmp()
    await writeNode(join(top, runtimeDirectory), machine)
    linkNode(top)
    for (const name of ['cli', 'lib']) mkdirSync(join(top, name))
    const launcher = join(top, 'cli/gridnode')
    writeFileSync(launcher, readFileSync(new URL('../../../cli/gridnode', import.meta.url)))
    writeFileSync(
      join(top, 'lib/main.js'),
      `const { execFileSync } = require('node:child_process')
    console.log(process.env.LD_LIBRARY_PATH, String(execFileSync(process.execPath, ['-v'], { env: {} })))`,
    )
    const library = realpathSync(`/usr/lib/${machine}-linux-gnu/libatomic.so.1`)
    // The dynamic linker skips a library of another word size, as if it were absent.
    const otherClass = join(top, 'other-class')
    writeFileSync(otherClass, readFileSync(library).fill(1, 4, 5))
    const script = 'mount --bind "$0" "$1" && exec sh "$2"'
    const start = () =>
      spawnSync('unshare', ['--mount', 'sh', '-c', script, otherClass, library, launcher], {
        encoding: 'utf8',
        env: { PATH: '/usr/bin:/bin' },
      })
    assert.equal(start().stdout.trim(), `undefined ${process.version}`)
    rmSync(join(top, runtimeDirectory, 'lib'), { recursive: true })
    assert.match(start().stderr, /does not run: .*libatomic.so.1.*\nInstall the package libatomic/)
  },
)
