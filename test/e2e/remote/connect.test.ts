// Tests the logins of `gridnode sites connect` with a fake ssh. The campus tests the rest.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { marker } from '../../../cli/commands/remote/connect/wire.ts'
import { assert, eventually, suite } from '../../harness.ts'
import { program } from '../site.ts'

const t = suite('logins of sites connect')

/** A host's first connection is lost at once. Later logins are slow, as with a password. */
const fakeSsh = `#!/bin/sh
while [ "$1" != -- ]; do shift; done
cd "$HOME"
if [ -e "$2" ]; then
  mkdir prompt || touch mixed
  sleep 2
  rmdir prompt
  echo "$2" >>logins
fi
touch "$2"
printf '${marker}'
`

t('[CONNECT-1] hosts that reconnect at the same time log in one after another', async (ctx) => {
  const home = ctx.tmp()
  writeFileSync(join(home, 'ssh'), fakeSsh, { mode: 0o755 })
  writeFileSync(join(home, 'logins'), '')
  const child = spawn(program, ['sites', 'connect', 'a', 'b'], {
    env: { HOME: home, PATH: `${home}:${process.env['PATH']}` },
    stdio: 'ignore',
  })
  ctx.after(() => void child.kill())
  await eventually(() => new Set(readFileSync(join(home, 'logins'), 'utf8').match(/\w/g)).size > 1)
  child.kill()
  const [code] = await once(child, 'exit')
  assert.equal([code, existsSync(join(home, 'mixed'))], [0, false])
})
