// Tests that the symbolic links of a host cannot misplace the mounts of a sandboxed task.

import { mkdirSync, realpathSync, symlinkSync } from 'node:fs'
import type { TaskMount } from '../../../../node/scheduler/driver.ts'
import { aliasError, withoutHostLinks } from '../../../../node/scheduler/processes/mount-aliases.ts'
import { assert, suite, type Context } from '../../../harness.ts'

const t = suite('sandbox mounts through symbolic links')

const root = (path: string): TaskMount => ({ kind: 'task', source: '', path })

function host(ctx: Context): string {
  const top = realpathSync(ctx.tmp())
  mkdirSync(`${top}/lustre`)
  symlinkSync('lustre', `${top}/scratch`)
  symlinkSync('/usr', `${top}/system`)
  return top
}

t(
  '[ROOT-3] refuses a mount that a symbolic link redirects into a system directory or another mount',
  (ctx) => {
    const top = host(ctx)
    assert.match(aliasError([root(`${top}/system/bin`)], [])!, 'in a system directory')
    const nested = [root(`${top}/lustre/a`), root(`${top}/scratch/a/b`)]
    assert.match(aliasError(nested, [])!, `on this machine it is in ${top}/lustre/a`)
    assert.equal(aliasError(nested, [top]), undefined, 'a hidden link has no effect')
    assert.equal(aliasError([root(`${top}/lustre/a`), root(`${top}/scratch/b`)], []), undefined)
  },
)

t(
  'does not create a symbolic link in the sandbox if the machine already has the same link',
  (ctx) => {
    const top = host(ctx)
    const link: TaskMount = { kind: 'link', source: `${top}/lustre/a`, path: `${top}/scratch/a` }
    const mounts = [root(link.source), link]
    assert.equal([withoutHostLinks(mounts, []), aliasError(mounts, [])], [[mounts[0]], undefined])
    assert.equal(withoutHostLinks(mounts, [top]), mounts)
  },
)
