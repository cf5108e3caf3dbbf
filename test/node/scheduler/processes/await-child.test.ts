// Waits for children that signal the shell just before they exit, with the shells of common systems.

import { existsSync } from 'node:fs'
import { awaitChild } from '../../../../node/scheduler/processes/await-child.ts'
import { run } from '../../../../node/scheduler/processes/exec.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('shell wait for a child process')

for (const shell of [['dash'], ['busybox', 'sh'], ['bash', '--posix', '--norc']]) {
  const [name = ''] = shell
  t(
    `${name}: despite trapped signals, the wait returns when the child exits, and not before`,
    async (ctx) => {
      if (!existsSync(`/usr/bin/${name}`)) ctx.skip(`${name} is not installed`)
      const script = `trap : USR1
      sleep 9000 >/dev/null 2>&1 &
      other=$!
      check() {
        dash -c "$1" &
        child=$!
        ${awaitChild({ child: 'child', code: 'code' })}
        ! kill -0 "$child" 2>/dev/null || echo running
        echo "$code"
      }
      check 'exit 127'; check 'exit 200'; check 'kill $$'
      for round in $(seq 200); do check 'kill -USR1 $PPID; kill -USR1 $PPID; exit 3'; done
      kill -s KILL "$other"`
      const options = { env: { PATH: '/usr/bin:/bin' }, timeoutMs: 600_000, signal: ctx.signal }
      const { stdout } = await run([...shell, '-c', script], options)
      // bash discards the status of some children.
      assert.match(
        stdout,
        name === 'bash' ? /^127\n200\n143\n(3\n|138\n){200}$/ : /^127\n200\n143\n(3\n){200}$/,
      )
    },
  )
}
