// Tests the programs in C for both architectures. qemu-user runs those of the other one. It emulates
// neither ptrace nor seccomp, so only this machine's recorder is tested with a record.

import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, symlinkSync } from 'node:fs'
import { machine as ownMachine } from 'node:os'
import { join } from 'node:path'
import {
  compilerFor,
  cPrograms,
  installationRoot,
  machines,
  type ProgramName,
} from '../../../node/system/c-programs.ts'
import { compile } from '../../../node/system/compile-library.ts'
import { compareVersions } from '../../../protocol/rules/jobs/platform/version-order.ts'
import { assert, suite, type Context } from '../../harness.ts'

const t = suite('the programs in C')

const warnings = ['-Wall', '-Wextra', '-Werror']
/** The client uses only a part of system.h, and Node-API fixes the parameters of callbacks. */
const allowed = { recorder: [], client: ['-Wno-unused-function'], addon: ['-Wno-unused-parameter'] }
const elfMachines = { x86_64: /Machine: .*X86-64/, aarch64: /Machine: +AArch64/ }

for (const machine of machines) {
  const compiler = compilerFor(machine)
  const emulator = machine === ownMachine() ? [] : [`qemu-${machine}`]

  function build(ctx: Context, name: ProgramName) {
    for (const tool of [compiler.command, ...emulator])
      if (spawnSync(tool, ['--version']).error) ctx.skip(`needs ${tool}`)
    const cwd = ctx.tmp()
    const [source, target] = [join(installationRoot, cPrograms[name].source), join(cwd, name)]
    const flags = [...cPrograms[name].flags, ...warnings, ...allowed[name]]
    compile(compiler, { source, target, flags, neededBy: name })
    const headers = execFileSync('readelf', ['-hldV', target], { encoding: 'utf8' })
    assert.match(headers, elfMachines[machine])
    const run = (...args: string[]) => {
      const [program = '', ...rest] = [...emulator, target, ...args]
      const { status, stdout } = spawnSync(program, rest, {
        cwd,
        encoding: 'utf8',
        env: { HOME: cwd },
      })
      return [status, stdout]
    }
    return { cwd, headers, run }
  }

  t(`[MISS-1] the recorder for ${machine} is static, and runs a command`, (ctx) => {
    const { cwd, headers, run } = build(ctx, 'recorder')
    assert.notMatch(headers, /INTERP|NEEDED/)
    mkdirSync(join(cwd, '.gridnode'))
    assert.equal(run('--check'), [0, ''])
    assert.equal(run('--task', '/bin/sh', '-c', 'echo ran; exit 3'), [3, 'ran\n'])
  })

  t(
    `[MISS-12] every system call in the headers for ${machine} has a class and its number`,
    (ctx) => {
      if (spawnSync(compiler.command, ['--version']).error) ctx.skip(`needs ${compiler.command}`)
      const cc = (input: string, ...options: string[]) =>
        spawnSync(compiler.command, [...options, '-xc', '-'], { input, encoding: 'utf8' })
      // These two are bounds.
      const call = /(?<=^#define __NR_)(?!syscalls |arch_specific_syscall )\w+/gm
      const names = cc('#include <asm/unistd.h>', '-E', '-dM').stdout.match(call) ?? []
      assert.ok(names.length > 280)
      const source = [
        `#include "${join(installationRoot, cPrograms.recorder.source)}"`,
        ...names.map((name) => `_Static_assert(NR_${name} == __NR_${name}, "${name}");`),
      ]
      const { status, stderr } = cc(source.join('\n'), '-fsyntax-only', '-ffreestanding')
      assert.equal([stderr, status], ['', 0])
    },
  )

  t(`the client for ${machine} is static, and runs the launcher without a server`, (ctx) => {
    const { headers, run } = build(ctx, 'client')
    assert.notMatch(headers, /INTERP|NEEDED/)
    const line = 'compat --dir /missing --as slurm/squeue -- --me'
    assert.equal(run('/bin/echo', ...line.split(' ')), [0, `${line}\n`])
  })

  t(`the addon for ${machine} needs only the C library of RHEL 8`, (ctx) => {
    const { headers } = build(ctx, 'addon')
    const libraries = headers.match(/(?<=Shared library: \[)[^\]]+/g) ?? []
    assert.equal(
      libraries.filter((one) => !one.startsWith('ld-linux')),
      ['libc.so.6'],
    )
    const versions = headers.match(/(?<=Name: GLIBC_)\S+/g) ?? []
    assert.ok(versions.length > 0, headers)
    assert.equal(
      versions.filter((one) => compareVersions(one, '2.28') > 0),
      [],
    )
  })
}

t('an installation without the recorder compiles it once a compiler is installed', (ctx) => {
  const root = ctx.tmp()
  for (const path of ['package.json', 'node/system', 'node/host/lookups'])
    cpSync(join(installationRoot, path), join(root, path), { recursive: true })
  for (const path of ['protocol', 'node/scheduler'])
    symlinkSync(join(installationRoot, path), join(root, path))
  const script = `const { recorderError } = await import('./node/host/lookups/recorder.ts')
    for (process.env.PATH of ['/missing', process.env.PATH]) console.log(await recorderError(false))`
  const output = execFileSync(process.execPath, ['--input-type=module', '-e', script], {
    cwd: root,
    encoding: 'utf8',
  })
  assert.match(
    output,
    /^this installation was built without .*cc is not in the PATH.*\nundefined\n$/,
  )
})
