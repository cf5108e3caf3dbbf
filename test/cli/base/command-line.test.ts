// Tests the command line as a whole: usage errors, help, errors as text and JSON, closed pipes, and
// lazy loading. Tests that need a separate process run `node cli/main.ts`.

import { spawn, spawnSync } from 'node:child_process'
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { titleOf } from '../../../cli/base/command.ts'
import { commandTable } from '../../../cli/command-table.ts'
import { helpPages, tablePages } from '../../../cli/help-pages.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { fixtureNode, refused, run } from '../fixture-node.ts'
import { activeJob } from '../fixtures.ts'

const usage = suite('command-line usage errors')

usage('exit with 2, have no effect, and suggest a correction', async (ctx) => {
  const cases: readonly (readonly [args: readonly string[], words: string])[] = [
    [['statsu'], "unknown command 'statsu'. Did you mean 'status'?"],
    [['stop', '3f2a'], "To stop a job, use 'gridnode cancel JOB'."],
    [['hodl'], "Did you mean 'job hold'?"],
    [['peopel'], "Did you mean 'users'?"],
    [['explian'], "Did you mean 'quote'?"],
    [['job', 'hodl', '--tasks', '1'], "unknown subcommand 'job hodl'. Did you mean 'hold'?"],
    [['job', 'stop', '3f2a'], "Did you mean 'gridnode cancel'?"],
    [['job', '3f2a'], "Did you mean 'gridnode status 3f2a'?"],
    [['help', 'admin', 'drian'], "Did you mean 'drain'?"],
    [['audit', 'verfy', 'ledgers'], "Did you mean 'gridnode audit verify'?"],
    [['drain', '--all'], "See 'gridnode help admin drain'."],
    [['frobnicate'], "unknown command 'frobnicate'. 'gridnode help --all' lists the commands."],
    [['--json'], "expected a command before --json, as in 'gridnode status --json'"],
    [['status', '--opn'], 'unknown option --opn. Did you mean --open?'],
    [['submit', '--partition=a', 'x'], 'unknown option --partition. Did you mean --queue?'],
    [['submit', '--time=0', 'x'], '--time: expected a time limit such as 30 (minutes)'],
    [
      ['submit', '--time=5', '-t', '2h', 'x'],
      "--walltime was specified twice with different values: '5m' and '2h'",
    ],
    [['submit', '--cpus=x', '--', 'true'], '--cpus: expected a number of cores'],
    [
      ['status', '--unfinished', '--finished'],
      '--unfinished and --finished are mutually exclusive',
    ],
    [['run'], "Did you mean 'submit --wait'?"],
    [['scancel'], "Did you mean 'cancel'?"],
    [['sinfo'], "Did you mean 'sites'?"],
    [['billing', 'invoce'], "unknown subcommand 'billing invoce'. Did you mean 'invoice'?"],
    [['metrics', '--json'], 'metrics does not support --json'],
    [['status', '-z'], 'unknown option -z.'],
    [['ledger', 'credit', 'a.example', '-5'], 'negative numbers are not allowed, got -5'],
    [['status', '--limit'], '--limit requires a value: --limit=N'],
    [
      ['status', '--limit', '--open'],
      "--limit requires a value, but '--open' looks like an option",
    ],
    [['status', '--open=1'], "--open does not take a value, got '1'"],
    [
      ['status', '--limit', '5', '-n', '6'],
      "--limit was specified twice with different values: '5' and '6'",
    ],
    [['status', '--limit', 'x'], "--limit: expected a number from 1 to 1000, got 'x'"],
    [['status', '--open', '--ended'], '--open and --ended are mutually exclusive'],
    [['why'], 'expected a job id'],
    [['logs', '3f2a', '--stream', 'x'], "--stream: expected stdout or stderr, got 'x'"],
    [['alter', '3f2a', '--cores', '2'], 'gridnode resubmit JOB --cores'],
    [['cancel'], 'expected a job id'],
    [['offers', '--where', ' '], '--where: the expression is empty'],
    [['ledger', 'exprot'], "unknown subcommand 'billing ledger exprot'"],
    [['ledger', 'export'], 'expected DIR, got nothing'],
    [['ledger', 'credit', 'Bad_', '5'], "expected a site name such as b.example, got 'Bad_'"],
    [['invite', '--valid', '5'], '--expires-in: expected a duration from 1m to 90d'],
    [['verify'], 'expected at least one ledger directory'],
    [['init'], 'expected one site name'],
    [['init', '--cores', 'x', 'a.example'], "--cores: expected a number of cores, got 'x'"],
    [['join'], 'expected one token'],
    [['start', 'now'], "unexpected argument 'now'"],
    [['help', 'stats'], "no help for 'stats'. Did you mean 'status'?"],
    [['status', '--dir', ''], 'the data directory path is empty'],
  ]
  for (const [args, words] of cases) {
    const ran = await run(ctx, args)
    assert.equal([args, ran.code, ran.out], [args, 2, ''])
    assert.match(ran.err, words)
  }
})

usage('are printed as JSON on stderr with --json, unless --json comes after --', async (ctx) => {
  const json = await run(ctx, ['status', '--json', '--limit', 'x'])
  assert.equal(JSON.parse(json.err), {
    error: { code: 'usage', message: "--limit: expected a number from 1 to 1000, got 'x'" },
  })
  const plain = await run(ctx, ['submit', '--walltime', 'x', '--', 'tool', '--json'])
  assert.match(plain.err, /^gridnode: --walltime/)
})

usage('are wrapped to the terminal width without splitting commands', async (ctx) => {
  for (const columns of [60, 80, 100]) {
    const ran = await run(ctx, ['status', '--dir', '/no/site/is/here'], { columns })
    const lines = ran.err.trimEnd().split('\n')
    assert.ok(
      lines.every((line) => line.length <= columns),
      ran.err,
    )
    assert.match(ran.err, "'gridnode init'")
  }
})

const help = suite('gridnode help')

help('has a page for each command and topic, within 80 columns', async (ctx) => {
  const overview = await run(ctx, ['help', '--all'])
  assert.equal(overview.code, 0)
  for (const name of Object.keys(commandTable)) {
    const title = titleOf(commandTable, name)
    for (const flags of [[], ['--all']]) {
      const page = await run(ctx, [name, '--help', ...flags])
      assert.equal([name, page.code, page.err], [name, 0, ''])
      assert.match(page.out, `Usage: gridnode ${title}`)
      assert.match(page.out, 'Examples:')
      const { out } = await run(ctx, ['help', ...title.split(' '), ...flags])
      const [command, keys] = out.split('\nKeys of gridnode.toml\n')
      assert.equal([command, keys !== undefined], [page.out, name === 'config'])
      assert.equal([name, page.out.split('\n').filter((line) => line.length > 80)], [name, []])
    }
  }
  for (const name of [...Object.keys(helpPages), ...Object.keys(tablePages)]) {
    assert.match(overview.out, `  ${name} `)
    const page = await run(ctx, ['help', name])
    assert.equal([name, page.code], [name, 0])
    const [text = '', root = ''] = page.out.split('are relative to:\n')
    assert.equal([name, text.split('\n').filter((line) => line.length > 80)], [name, []])
    for (const [path] of text.matchAll(/[\w/-]+\/[\w-]+\.md\b/g)) {
      assert.ok(root !== '' && existsSync(root.trim() + path), `${name}: ${path}`)
    }
  }
})

help('lists the main commands on one screen, and at most 30 with --all', async (ctx) => {
  const { out } = await run(ctx, ['help'], { columns: 80 })
  assert.equal(
    out.match(/(?<=^ {2})[a-z]+/gm)?.join(' '),
    'submit status logs wait fetch cancel resubmit why quote open init start stop health',
  )
  assert.ok(out.split('\n').length <= 24, out)
  for (const args of [[], ['--help']]) assert.equal((await run(ctx, args)).out, out)
  const all = await run(ctx, ['help', '--all'], { columns: 80 })
  assert.equal((await run(ctx, ['help'])).out, out)
  assert.match(all.out, /for users\n[^]*for administrators\n[^]*for auditors\n[^]*Help topics\n/)
  const listed = all.out.split('Help topics')[0]!.match(/^ {2}[a-z]/gm)!
  assert.ok(listed.length <= 30, `${listed.length} commands`)
  assert.ok(!/^.{81}/m.test(out + all.out.split('are relative to:')[0]))
})

help('lists each command once: with --all, in its group, or as advanced', async (ctx) => {
  const rowsOf = async (word: string): Promise<string[]> =>
    (await run(ctx, ['help', word])).out.match(/(?<=^ {2})[a-z-]+(?= {2})/gm) ?? []
  const top = [...(await rowsOf('--all')), ...(await rowsOf('advanced'))]
  for (const [name, { replacedBy }] of Object.entries(commandTable)) {
    const [group = '', member] = titleOf(commandTable, name).split(' ')
    assert.equal(top.filter((one) => one === name).length, member || replacedBy ? 0 : 1, name)
    if (member) assert.ok((await rowsOf(group)).includes(member), name)
  }
})

help('shows subcommands, option headings and aliases', async (ctx) => {
  const page = async (...args: string[]): Promise<string> => (await run(ctx, args)).out
  assert.match(await page('billing'), /^Subcommands:\n {2}balance /m)
  assert.match(await page('help', 'billing', 'invoice'), 'Usage: gridnode billing invoice ')
  assert.equal(await page('sites', 'peers', '-h'), await page('help', 'sites', 'peers'))
  assert.equal(await page('help', 'people'), await page('help', 'users'))
  const submit = await page('submit', '--help', '--all')
  assert.match(submit, /^Resources:\n {2}-c, --cores[^]*^Cost:\n[^]*--max-price LIST/m)
  assert.match(submit, /^ {6}--at-most +same as --max-price$/m)
  for (const [name, advanced] of [
    ['token', '--may'],
    ['users', 'people'],
    ['ledger', 'ledger rotate'],
    ['open', '--as'],
    ['compat', 'GRIDNODE_SHORT_IDS'],
  ] as const) {
    assert.match(await page('help', name, '--all'), advanced)
    assert.ok(!(await page('help', name)).includes(advanced), name)
  }
})

const aliases = suite('command aliases')

aliases(
  'an alias or grouped command sends the same request as the original command name',
  async (ctx) => {
    const pairs = [
      ['sites', 'offers'],
      ['sites list', 'offers'],
      ['sites offers', 'offers'],
      ['job hold 3f2a', 'hold 3f2a'],
      ['admin drain', 'drain'],
      ['sites peers', 'peers'],
      ['billing ledger entries', 'ledger entries'],
      ['audit site b.example', 'audit b.example'],
      ['audit receipt 4', 'ledger receipt 4'],
      ['audit admin-log', 'acts'],
      ['users', 'people'],
      ['users remove eve', 'people forget eve'], // verbatim
      ['jobs --unfinished', 'status --open'],
      ['guests cancel 7 --reason x', 'guests end 7 --reason x'],
      ['kill 3f2a', 'cancel 3f2a'],
      ['download 3f2a', 'fetch 3f2a'],
      ['invite --expires-in 2d', 'invite --valid 2d'],
    ]
    const { directory, asked } = await fixtureNode(ctx, {})
    const requestsOf = async (line: string): Promise<unknown> => {
      const [name = '', ...rest] = line.split(' ')
      const before = asked.length
      const { err } = await run(ctx, [name, '--dir', directory, ...rest])
      assert.ok(asked.length > before, `${line}: ${err}`)
      return asked.slice(before)
    }
    for (const [alias = '', released = ''] of pairs) {
      assert.equal(await requestsOf(alias), await requestsOf(released), alias)
    }
  },
)

aliases('--cpus, --mem and --time work as options and in #GRID lines', async (ctx) => {
  const cwd = ctx.tmp()
  const documentOf = async (options: string, directive: string): Promise<unknown> => {
    writeFileSync(join(cwd, 'job.sh'), `#!/bin/sh\n#GRID ${directive}\ntrue\n`)
    const ran = await run(ctx, ['submit', ...options.split(' '), 'job.sh'], { cwd })
    assert.equal(ran.code, 0, ran.err)
    // Each run has a home directory of its own.
    const document = JSON.parse(ran.out) as { readonly roots: { readonly home: string } }
    return { ...(JSON.parse(ran.out.replaceAll(document.roots.home, '~')) as object), script: '' }
  }
  for (const [alias, standard] of [
    ['--cpus 4 --mem 4000 --time 90', '--cores 4 --memory 4000MiB --walltime 90m'],
    ['--mem=4G --time=0:00:30', '--memory 4GiB --walltime 30s'],
    ['--time 2-12', '--walltime 60h'],
    ['--time 10:00', '--walltime 10m'],
    ['--time 2h --max-sites 2 --licenses a:2', '--walltime 2h --sites-max 2 --licences a:2'],
  ] as const) {
    const expected = await documentOf(`--dry-run ${standard}`, '')
    assert.equal(await documentOf(`--dry-run ${alias}`, ''), expected, alias)
    assert.equal(await documentOf('--dry-run', alias), expected, alias)
  }
})

const node = suite('access to the daemon')

node(
  'start on a site that has not joined suggests a join command with the same --dir',
  async (ctx) => {
    const directory = join(ctx.tmp(), 'b')
    assert.equal(
      (await run(ctx, ['init', '--dir', directory, '--cores', '1', 'b.example'])).code,
      0,
    )
    const ran = await run(ctx, ['start', '--dir', directory], {
      env: { GRIDNODE_DIR: '/elsewhere' },
    })
    assert.equal(ran.code, 1)
    assert.match(ran.err, `'gridnode join --dir ${directory} TOKEN'`)
  },
)

node('a stopped daemon causes exit code 3 and a hint on how to start it', async (ctx) => {
  const directory = ctx.tmp()
  writeFileSync(join(directory, 'gridnode.toml'), '')
  for (const prepare of [() => undefined, () => writeFileSync(join(directory, 'node.sock'), '')]) {
    prepare()
    const ran = await run(ctx, ['status', '--dir', directory])
    assert.equal([ran.code, ran.out], [3, ''])
    assert.match(ran.err, `Start it with 'gridnode start --dir ${directory}'`)
  }
})

node('the site is found by --dir, by GRIDNODE_DIR, or in the home directory', async (ctx) => {
  const home = ctx.tmp()
  for (const [args, env, named] of [
    [['--dir', 'x'], { GRIDNODE_DIR: '/elsewhere' }, 'no site found in .*/x\\.'],
    [[], { GRIDNODE_DIR: '/elsewhere' }, 'no site found in /elsewhere\\.'],
    [[], { HOME: home }, `no site found in ${home}/\\.gridnode\\.`],
  ] as const) {
    assert.match((await run(ctx, ['status', ...args], { env })).err, new RegExp(named))
  }
})

node(
  'a shutdown, an invalid response and a closed connection have distinct errors',
  async (ctx) => {
    const stopping = await fixtureNode(ctx, {
      'GET /v1/jobs': refused(503, 'stopping', 'the daemon is stopping'),
      'GET /v1/peers': { status: 500, bytes: '<html>' },
      'GET /v1/offers': {
        write: (response) => void response.write('[', () => response.destroy()),
      },
      'GET /v1/ledger': { bytes: 'nonsense' },
    })
    const ask = (name: string): ReturnType<typeof run> =>
      run(ctx, [name, '--dir', stopping.directory])
    assert.equal(await ask('status'), {
      code: 3,
      out: '',
      err: 'gridnode: the daemon is stopping\n',
    })
    const odd = await ask('peers')
    assert.equal(odd.code, 1)
    assert.match(odd.err, 'unexpected response from the daemon (status 500): <html>')
    const cut = await ask('offers')
    assert.equal(cut.code, 3)
    assert.match(cut.err, 'the daemon closed the connection before the response was complete')
    assert.match((await ask('ledger')).err, "the daemon's response is not valid JSON")
  },
)

const processes = suite('the CLI as a process')

const main = join(import.meta.dirname, '../../../cli/main.ts')

interface Ended {
  readonly code: number | null
  readonly out: string
  readonly err: string
}

function gridnode(
  ctx: Context,
  args: readonly string[],
  options: { readonly nodeArgs?: readonly string[]; readonly closeEarly?: boolean } = {},
): Promise<Ended> {
  const env = { ...process.env, HOME: ctx.tmp(), GRIDNODE_DIR: undefined }
  const child = spawn(process.execPath, [...(options.nodeArgs ?? []), main, ...args], { env })
  ctx.after(() => child.kill('SIGKILL'))
  let [out, err] = ['', '']
  child.stdout.on('data', (data: Buffer) => {
    out += data.toString()
    if (options.closeEarly) child.stdout.destroy()
  })
  child.stderr.on('data', (data: Buffer) => (err += data.toString()))
  return new Promise((resolve) => child.on('close', (code) => resolve({ code, out, err })))
}

processes(
  'sets its exit code, and writes results to stdout and messages to stderr',
  async (ctx) => {
    const [good, bad] = await Promise.all([
      gridnode(ctx, ['version']),
      gridnode(ctx, ['version', '--wrong']),
    ])
    assert.equal([good.code, good.err], [0, ''])
    assert.match(good.out, /^gridnode [0-9]+\.[0-9]+\.[0-9]+\n$/)
    assert.equal([bad.code, bad.out], [2, ''])
    assert.match(bad.err, 'unknown option --wrong')
  },
)

processes('exits quietly when the reader closes the pipe', async (ctx) => {
  const { directory } = await fixtureNode(ctx, {
    'GET /v1/jobs': { json: Array.from({ length: 20_000 }, () => activeJob) },
  })
  const ran = await gridnode(ctx, ['status', '--json', '--dir', directory], { closeEarly: true })
  assert.equal([ran.code, ran.err], [0, ''])
})

processes('join waits for an invitation token that arrives late on standard input', (ctx) => {
  const env = { HOME: ctx.tmp(), NODE: process.execPath, MAIN: main, PATH: process.env['PATH'] }
  const line = '(sleep 1; echo no-token) | "$NODE" "$MAIN" join --dir nowhere -'
  const ran = spawnSync('/bin/sh', ['-c', line], {
    cwd: ctx.tmp(),
    encoding: 'utf8',
    env,
    timeout: 600_000,
  })
  assert.ok(!ran.stderr.includes('EAGAIN'), ran.stderr)
  assert.match(ran.stderr, 'gridnode: ')
})

processes('status loads no npm package and no code of other commands', async (ctx) => {
  const { directory } = await fixtureNode(ctx, { 'GET /v1/jobs': { json: [activeJob] } })
  const list = join(ctx.tmp(), 'list.mjs')
  writeFileSync(
    list,
    `import { registerHooks } from 'node:module'
registerHooks({ load(url, context, next) { process._rawDebug(url); return next(url, context) } })
`,
  )
  const args = ['status', '--dir', directory]
  const ran = await gridnode(ctx, args, { nodeArgs: ['--import', list] })
  assert.equal(ran.code, 0)
  const loaded = ran.err.split('\n').filter((line) => line.startsWith('file:'))
  assert.ok(
    loaded.some((url) => url.endsWith('/cli/commands/status.ts')),
    ran.err,
  )
  assert.equal(
    loaded.filter((url) => url.includes('/node_modules/')),
    [],
  )
  assert.ok(!loaded.some((url) => url.endsWith('/cli/commands/submit.ts')))
  assert.ok(loaded.length <= 30, `${loaded.length} files are loaded`)
})
