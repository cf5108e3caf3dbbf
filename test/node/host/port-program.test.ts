// Tests the program that forwards a port, with real listeners and without a daemon [PORT-1] [PORT-2].

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { networkInterfaces } from 'node:os'
import { portCommand } from '../../../node/host/sessions/port-program.ts'
import { run } from '../../../node/scheduler/processes/exec.ts'
import { assert, suite, type Context } from '../../harness.ts'

const t = suite('port forwarding into a task')
const variablesOf = (task: number) => ({
  PATH: '/usr/bin:/bin',
  GRIDNODE_TRANCHE: `${process.pid}`,
  GRIDNODE_TASK_ID: `${task}`,
})

/** Starts a server in task 1 that responds after the end of the input. Returns its port. */
async function listen(ctx: Context, address: string): Promise<number> {
  const code = `import socket, sys
s = socket.create_server((sys.argv[1], 0), family=socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET)
print(s.getsockname()[1], flush=True)
with s.accept()[0] as c: c.sendall(c.makefile("rb").read().upper())`
  // The server lacks the task's variables, as after setproctitle.
  const script = 'env -i timeout 600 /usr/bin/python3 -c "$0" "$1"; :'
  const child = spawn('sh', ['-c', script, code, address], { env: variablesOf(1) })
  ctx.after(() => void child.kill())
  return Number(String((await once(child.stdout, 'data'))[0]))
}

const connect = (argv: readonly string[], task = 1) =>
  run(argv, { env: variablesOf(task), input: 'connect\ndata', timeoutMs: 600_000 })
const forwarded = { code: 0, stdout: '\ngridnode-port ok\nDATA', stderr: '\ngridnode-port-end 4\n' }

t(
  '[PORT-2] a listening port is forwarded only for the task that owns it, at any bind address',
  async (ctx) => {
    const hasIpv6 = networkInterfaces()['lo']?.some(({ address }) => address === '::1')
    for (const address of ['0.0.0.0', '127.0.0.2', ...(hasIpv6 ? ['::', '::1'] : [])]) {
      const command = portCommand(await listen(ctx, address), undefined)
      assert.equal((await connect(command, 2)).stdout, '\ngridnode-port foreign\n', address)
      assert.equal(await connect(command), forwarded, address)
    }
  },
)

t(
  '[PORT-1] a TCP half-close is forwarded with Perl or Python, and fails with an error without either',
  async (ctx) => {
    const without = async (...programs: string[]) => {
      const command = portCommand(await listen(ctx, '127.0.0.1'), undefined)
      const hide = `type() { [[ " ${programs.join(' ')} " != *" $2 "* ]] && builtin type "$@"; }\n`
      return connect(command.map((word) => (word.includes('\n') ? hide + word : word)))
    }
    assert.equal(await without('perl'), forwarded)
    const { code, stderr } = await without('perl', 'python3', '/usr/libexec/platform-python')
    assert.equal(code, 1)
    assert.match(stderr, 'needs perl or python3')
  },
)
