// Runs the commands of docs/tutorial.md verbatim in one shell, starting in an empty folder.

import { spawn } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { program } from '../e2e/site.ts'
import { assert, eventually, exitOf, suite, type Context } from '../harness.ts'
import { read } from './pages.ts'

const t = suite('tutorial in docs/tutorial.md')

const blocks = [...read('docs/tutorial.md').matchAll(/^```sh\n([^]*?)^```$/gm)]
  .map(([, commands = '']) => commands)

t('the steps lead from an empty folder to a job at a second site and a verified invoice', async (ctx) => {
  const shell = shellIn(ctx)
  let price = ''
  for (const commands of blocks) {
    const output = await shell(commands)
    if (commands.startsWith('gridnode submit')) {
      // Each task costs 0.1 cr plus its run time, which is negligible on an idle machine.
      price = /done: 6 of 6 tasks done at b\.example, (\d\.\d\d)/.exec(output)?.[1] ?? output
      assert.ok(Number(price) >= 0.6 && Number(price) <= 1.1, price)
      // The last statement may still be in transit. A reader would not type this fast.
      await eventually(async () => (await shell('gridnode billing ledger')).includes(`-${price}`))
    }
    if (commands.includes('verify')) assert.match(output, 'Verified: 2 ledgers')
    if (commands.startsWith('gridnode billing invoice')) {
      assert.match(output, new RegExp(`closing balance +-${price}`))
    }
  }
})

/** Sends commands to the shell, and returns their output once the shell is ready for more. */
function shellIn(ctx: Context): (commands: string) => Promise<string> {
  const folder = ctx.tmp()
  const home = ctx.tmp()
  mkdirSync(join(home, '.config'))
  const { XDG_CONFIG_HOME: _config, GRIDNODE_DIR: _directory, ...env } = process.env
  // Enable job control, as in an interactive shell.
  const shell = spawn('bash', ['-m'], {
    cwd: folder, env: { ...env, HOME: home, PATH: `${dirname(program)}:${env['PATH']}` },
  })
  let output = ''
  for (const stream of [shell.stdout, shell.stderr]) {
    stream.setEncoding('utf8').on('data', (text: string) => (output += text))
  }
  const ended = new Promise((resolve) => shell.once('close', resolve))
  ctx.after(async () => {
    shell.stdin.end('kill %1 %2 2>/dev/null\nwait\n')
    await ended
  })
  return async (commands) => {
    const from = output.length
    shell.stdin.write(`${commands}\necho "ended with $?"\n`)
    const isOver = commands.endsWith('&\n') ? /is up at .*\n/ : /^ended with \d+$/m
    await eventually(() => isOver.test(output.slice(from)),
      { what: `the end of ${commands}`, unless: exitOf(shell) })
    const printed = output.slice(from)
    assert.match(printed, /^ended with 0$/m, `${commands}: ${printed}`)
    return printed
  }
}
