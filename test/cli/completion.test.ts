// Tests completion in real shells, and the manual pages. Both must cover all options of all
// commands.

import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { commandSyntax } from '../../cli/command-syntax.ts'
import { commandTable } from '../../cli/command-table.ts'
import { assert, suite, type Context } from '../harness.ts'
import { fixtureNode, run } from './fixture-node.ts'

const t = suite('shell completion and man pages')

/** Writes the completion script of a shell to a file. */
async function scriptFor(ctx: Context, shell: string): Promise<string> {
  const printed = await run(ctx, ['completion', shell])
  assert.equal([printed.code, printed.err], [0, ''])
  const path = join(ctx.tmp(), shell)
  writeFileSync(path, printed.out)
  return path
}

/** Runs a shell whose PATH has a stub gridnode that lists two jobs. */
function shell(ctx: Context, name: string, args: readonly string[]): string {
  const programs = ctx.tmp()
  const jobs = '3f2a91c0b7d4\\tcount: $(x), done\\n41bb02c9d1aa\\tsweep, active\\n'
  writeFileSync(
    join(programs, 'gridnode'),
    `#!/bin/sh
[ "$*" = complete ] && printf '${jobs}'
`,
    { mode: 0o755 },
  )
  const ran = spawnSync(name, args, {
    encoding: 'utf8',
    timeout: 300_000,
    env: { PATH: `${programs}:${process.env['PATH']}`, HOME: ctx.tmp() },
  })
  const { code } = (ran.error ?? {}) as NodeJS.ErrnoException
  if (code === 'ENOENT') ctx.skip(`no ${name} here`)
  assert.equal([ran.status, ran.stderr], [0, ''])
  return ran.stdout
}

t('bash completes commands, options and first arguments, and otherwise file names', async (ctx) => {
  const script = await scriptFor(ctx, 'bash')
  const lines = [
    'try() { COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _gridnode; echo "${COMPREPLY[*]}"; }',
    'try gridnode sub',
    'try gridnode submit --cor',
    'try gridnode completion ""',
    'try gridnode help exp',
    'try gridnode submit --in sub',
    'try gridnode submit job',
    'try gridnode why 3',
    'try gridnode cancel 3f2a91c0b7d4 ""',
    'try gridnode billing inv',
    'try gridnode billing invoice --per',
    'try gridnode kill 3',
    'try gridnode billing ledger ent',
    'try gridnode submit --max-p',
    'try gridnode hol',
    'try gridnode job hol',
    'try gridnode job hold 3',
    'try gridnode sites off',
  ]
  assert.equal(shell(ctx, 'bash', ['-c', `. "$0"\n${lines.join('\n')}`, script]).split('\n'), [
    'submit',
    '--cores',
    'bash zsh fish',
    'expressions',
    '',
    '',
    '3f2a91c0b7d4',
    '3f2a91c0b7d4 41bb02c9d1aa',
    'invoice',
    '--period',
    '3f2a91c0b7d4',
    'entries',
    '--max-price',
    '',
    'hold',
    '3f2a91c0b7d4',
    '',
    '',
  ])
})

t('fish completes commands, options and jobs, with descriptions', async (ctx) => {
  const script = await scriptFor(ctx, 'fish')
  const ask = (line: string): string =>
    shell(ctx, 'fish', ['-c', `source $argv[1]; complete -C ${JSON.stringify(line)}`, script])
  assert.equal(ask('gridnode subm'), `submit\t${commandTable['submit']!.summary}\n`)
  assert.match(ask('gridnode submit --cor'), /^--cores\t.+\n$/)
  assert.equal(ask('gridnode completion '), 'bash\nfish\nzsh\n')
  assert.equal(ask('gridnode billing inv'), 'invoice\n')
  assert.match(ask('gridnode billing invoice --per'), /^--period\t.+\n$/)
  assert.equal(ask('gridnode why 41'), '41bb02c9d1aa\tsweep, active\n')
})

t('zsh completes commands and options on a terminal', async (ctx) => {
  const script = await scriptFor(ctx, 'zsh')
  const typed = join(ctx.tmp(), 'typed')
  // Each read waits for text that only the completion can produce.
  writeFileSync(
    typed,
    `zmodload zsh/zpty
zpty z zsh -f -i
zpty -w z 'autoload -U compinit; compinit -u -D; . ${script}; PS1=rea; PS1+="dy> "'
zpty -r z out '*ready> *'
zpty -n -w z $'gridnode subm\\t'
zpty -r z out '*submit*'
zpty -n -w z $'--cor\\t'
zpty -r z out '*--cores*'
zpty -n -w z $'\\C-ugridnode why 41\\t'
zpty -r z out '*41bb02c9d1aa*'
zpty -n -w z $'\\C-ugridnode billing invoice --per\\t'
zpty -r z out '*--period*'
zpty -d z
echo done
`,
  )
  assert.equal(shell(ctx, 'zsh', ['-f', typed]), 'done\n')
})

t('gridnode complete lists the newest jobs, and prints nothing without a daemon', async (ctx) => {
  const jobs = [{ job: '3f2a91c0b7d4', name: 'a\tb', state: 'done' }]
  const { directory, stop } = await fixtureNode(ctx, { 'GET /v1/jobs': { json: jobs } })
  const env = { GRIDNODE_DIR: directory }
  const known = await run(ctx, ['complete'], { env })
  assert.equal(known, { code: 0, out: '3f2a91c0b7d4\ta?b, done\n', err: '' })
  await stop()
  assert.equal(await run(ctx, ['complete'], { env }), { code: 0, out: '', err: '' })
})

t(
  'man pages cover every command and option, and no text is read as a roff request',
  async (ctx) => {
    const folder = join(ctx.tmp(), 'man pages')
    assert.equal((await run(ctx, ['man', folder])).code, 0)
    for (const { name, options, command } of await commandSyntax(commandTable)) {
      if (!command) continue
      const page = readFileSync(join(folder, 'man1', `gridnode-${name}.1`), 'utf8')
      for (const option of Object.keys(options)) {
        assert.ok(page.includes(`\\-\\-${option.replaceAll('-', '\\-')}`), `${name} --${option}`)
      }
    }
    assert.match(
      readFileSync(join(folder, 'man1/gridnode-job-hold.1'), 'utf8'),
      /^gridnode job hold /m,
    )
    const known = /^\.(TH|SH|TP|PP|B|BR|nf|fi)( |$)/
    for (const path of readdirSync(folder, { recursive: true, encoding: 'utf8' })) {
      if (!/\.\d$/.test(path)) continue
      const orders = readFileSync(join(folder, path), 'utf8')
        .split('\n')
        .filter((line) => /^[.']/.test(line) && !known.test(line))
      assert.equal(orders, [], path)
    }
  },
)
