// Traces `gridnode init` on a machine that has Slurm's real commands, but no configuration.

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { run } from '../../e2e/command.ts'
import { program } from '../../e2e/site.ts'
import { assert, suite } from '../../harness.ts'
import { slurmBin } from '../../real/debian/slurm-installation.ts'
import { requireStrace } from '../../reliability/strace.ts'

const t = suite('init with an unconfigured Slurm')

for (const [args, hasMunge, queriesDns] of [
  [[], false, false],
  [['--scheduler=embedded'], true, false],
  [[], true, true],
  [['--scheduler=slurm'], false, true],
] as const) {
  const outcome = queriesDns ? 'searches DNS for a configless cluster' : 'sends no DNS query'
  t(`${outcome} ${hasMunge ? 'with' : 'without'} munge: init ${args.join()}`, async (ctx) => {
    requireStrace(ctx)
    if (process.getuid?.() !== 0 || !existsSync(join(slurmBin, 'sinfo')))
      ctx.skip('needs root and Slurm')
    const cwd = ctx.tmp()
    const script = `mount -t tmpfs none /run
      [ ! -d /etc/slurm ] || mount -t tmpfs none /etc/slurm
      ${hasMunge ? 'mkdir /run/munge; : >/run/munge/munge.socket.2' : ''}
      exec env -i HOME="$PWD" PATH=${slurmBin}:/usr/bin:/bin strace -f --seccomp-bpf -e trace=connect -o trace "$@"`
    const init = [program, 'init', '--dir=site', '--found=f', ...args, 'a.example']
    const ran = await run('unshare', ['--mount', '--net', 'sh', '-ec', script, 'sh', ...init], {
      cwd,
    })
    assert.equal(ran.code, 0, ran.err)
    assert.equal(readFileSync(join(cwd, 'trace'), 'utf8').includes('htons(53)'), queriesDns)
  })
}
