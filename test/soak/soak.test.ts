// Tests the soak runner: each failure has a command that reproduces it, and usage errors are
// reported.

import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert, suite } from '../harness.ts'
import { allCampaigns, ofTests, type Campaign } from './campaigns.ts'
import { commandsOf, soak, type Failure } from './soak.ts'

const t = suite('soak test runner')
const root = join(import.meta.dirname, '../..')

async function soaked(
  campaigns: readonly Campaign[],
  seconds: number,
): Promise<{ readonly failures: readonly Failure[]; readonly lines: readonly string[] }> {
  const lines: string[] = []
  const failures = await soak(campaigns, {
    root,
    seconds,
    seed: 1,
    env: {},
    say: (line) => lines.push(line),
    signal: new AbortController().signal,
  })
  return { failures, lines }
}

t('a property that fails for one of many seeds is reported with that seed', async () => {
  const planted = ofTests('planted', 1, '', 'test/harness.ts', 'test/soak/programs/breaks.ts', {
    GRIDNODE_PROPERTY_SECONDS: '300',
  })
  const {
    failures: [failure],
    lines,
  } = await soaked([planted], 0.001)
  assert.ok(failure, lines.join('\n'))
  assert.match(failure.command, /^GRIDNODE_SEED=\d+ node_modules\/\.bin\/node test\/harness\.ts /)
  assert.ok(lines.some((line) => line.includes(failure.command)))
  const again = spawnSync('sh', ['-c', failure.command], { cwd: root, encoding: 'utf8' })
  assert.equal(again.status, 1)
  assert.match(again.stdout, /Property failed after \d tests/)
  assert.match(
    readFileSync(join(root, failure.log), 'utf8'),
    /^seed (\d+); again with:\n {2}GRIDNODE_PROPERTY_SECONDS=300 GRIDNODE_SEED=\1 /,
  )
})

t(
  'the command to reproduce a failure is taken from its output, or defaults to the command that was run',
  () => {
    const run = { args: ['test/x.test.ts', 'two words'], env: { GRIDNODE_SEED: '7' } }
    const own = "GRIDNODE_SEED=7 node_modules/.bin/node test/x.test.ts 'two words'"
    assert.equal(commandsOf(run, `seed 7; again with:\n  ${own}\nout of luck\n`), [own])
    const said = 'seed 4 calm: fine\nfailed: npm run sim -- --seed 5\n2 seeds: 1 job\n'
    assert.equal(commandsOf(run, said), ['npm run sim -- --seed 5'])
    const replay = "npm run fuzz -- --replay 'notes=YQA='"
    assert.equal(commandsOf(run, `FAIL notes\nreplay it with:\n${replay}\n`), [replay])
  },
)

t(
  'a soak campaign whose minimum duration exceeds its time budget is skipped, and the next one runs',
  async () => {
    const args = ['--eval', '0']
    const run = () => ({ args, env: {} })
    const quick = { what: '', weight: 1, leastSeconds: 0, oneCore: false, run }
    const { failures, lines } = await soaked(
      [
        { ...quick, name: 'long', leastSeconds: 60 },
        { ...quick, name: 'short' },
      ],
      0.1,
    )
    assert.equal(failures, [])
    assert.match(lines[0]!, /^long: left out, .*npm run soak -- --only long$/)
    assert.match(lines.at(-1)!, /^short: \d+ runs?, .*0 failed/)
  },
)

t('every campaign refers to an existing file and existing test names', () => {
  for (const campaign of allCampaigns(root)) {
    const [path = '', words = ''] = campaign.run(1, 60, 0).args
    const text = readFileSync(join(root, path), 'utf8')
    if (path.endsWith('.test.ts')) assert.ok(text.includes(words), `${path}: ${words}`)
  }
})

const wrong: readonly (readonly [args: readonly string[], told: RegExp])[] = [
  [
    ['--only', 'everything'],
    /^no campaign is called 'everything'; there are: sim, sources, platforms, rentals, calm-rentals, interruptible, fuzz, /,
  ],
  [['--minutes', 'ten'], /^--minutes takes a number from 0 to 10080, not 'ten'/],
  [['--seed', '-1'], /--seed/],
  [['--seed', '1.5'], /^--seed takes a whole number/],
  [['--hours', '1'], /--hours/],
  [['sim'], /sim/],
]

t('invalid arguments produce an error and the usage', () => {
  for (const [args, told] of wrong) {
    const ran = spawnSync(process.execPath, [join(root, 'test/soak/main.ts'), ...args], {
      encoding: 'utf8',
    })
    assert.equal([ran.status, ran.stdout], [2, ''], args.join(' '))
    assert.match(ran.stderr, told)
    assert.match(ran.stderr, /--minutes N/)
    assert.ok(!/^ +at /m.test(ran.stderr), 'no stack')
  }
})

t('--help prints the usage', () => {
  const ran = spawnSync(process.execPath, [join(root, 'test/soak/main.ts'), '--help'], {
    encoding: 'utf8',
  })
  assert.equal(ran.status, 0)
  for (const word of ['--minutes N', '--only NAME', '--seed S', 'properties', 'recovery']) {
    assert.ok(ran.stdout.includes(word), word)
  }
})

t("the simulator's counts are summed over the runs of a campaign", async () => {
  const args = ['-e', "console.log('outcomes: 3 comparisons, 0 exempt for a failed site')"]
  const run = () => ({ args, env: {} })
  const campaign = { name: 'counts', weight: 1, leastSeconds: 0, oneCore: true, what: '', run }
  const { lines } = await soaked([campaign], 0.001)
  const runs = Number(/counts: (\d+) run/.exec(lines.join('\n'))![1])
  assert.equal(lines.slice(-2), [`  ${3 * runs} comparisons`, '  0 exempt for a failed site'])
})
