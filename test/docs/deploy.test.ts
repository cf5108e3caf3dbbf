// Checks that systemd accepts the unit and each of its drop-ins.

import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert, suite } from '../harness.ts'
import { read, root } from './pages.ts'

const t = suite('systemd files in docs/deploy')
const folder = 'docs/deploy/systemd'

t('systemd accepts the unit, alone and with each drop-in', (ctx) => {
  const unit = join(ctx.tmp(), 'gridnode.service')
  const dropIns = `${unit}.d`
  // systemd also checks that the program exists.
  writeFileSync(unit, read(`${folder}/gridnode.service`)
    .replaceAll('/opt/gridnode/cli/gridnode', '/bin/true'))
  const others = readdirSync(join(root, folder)).filter((name) => name.endsWith('.conf'))
  assert.ok(others.length > 0)
  for (const name of [undefined, ...others]) {
    rmSync(dropIns, { recursive: true, force: true })
    mkdirSync(dropIns)
    if (name !== undefined) cpSync(join(root, folder, name), join(dropIns, name))
    const ran = spawnSync('systemd-analyze', ['verify', '--man=no', unit], { encoding: 'utf8' })
    if ((ran.error as NodeJS.ErrnoException | undefined)?.code === 'ENOENT') {
      ctx.skip('no systemd-analyze here')
    }
    // Only newer versions of systemd support this key.
    const said = ran.stderr.split('\n').filter((line) =>
      line !== '' && !line.includes("Unknown key 'DelegateSubgroup'"))
    assert.equal([name, ran.status, said], [name, 0, []])
  }
})
