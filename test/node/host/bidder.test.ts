// Tests the site's pricing program as a process: its input, its valid responses, and the handling
// of a program that exits, hangs or writes invalid output.

import { spawnSync } from 'node:child_process'
import { chmodSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { helpPages } from '../../../cli/help-pages.ts'
import {
  encodeBidderRequest,
  parseBidderResponse,
} from '../../../node/host/capacity/bidder-protocol.ts'
import { checkProgram, openBidder } from '../../../node/host/capacity/bidder.ts'
import type { LoopEvent } from '../../../node/loop/loop.ts'
import { createLogger } from '../../../node/system/logger.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { microcredits } from '../../../protocol/base/units.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'

const t = suite('external pricing program')

/** The output of `gridnode help bidder`. */
const manual = helpPages['bidder']!.text
const about = {
  home: 'a.example' as SiteName,
  tasks: 16,
  cores: 1,
  memoryMib: 1_024,
  gpus: 0,
  walltimeSeconds: 3_600,
  slots: 3,
  row: 'default',
  coreHour: microcredits(1_000_000n),
  factorPermille: 1_250,
  coresFree: 3,
  coresTotal: 4,
  waiting: 0,
  owes: microcredits(107_499n),
  mayOwe: microcredits(100_000_000n),
  reputation: 830,
  answerMs: 500,
}

function program(ctx: Context, text: string): string {
  const path = join(ctx.tmp(), 'bid')
  writeFileSync(path, text.startsWith('#!') ? text : `#!/bin/sh\n${text}\n`)
  chmodSync(path, 0o755)
  return path
}

function open(ctx: Context, path: string, hangsMs = 600_000) {
  const [heard, log]: [string[], string[]] = [[], []]
  const bidder = openBidder(
    {
      loop: {
        push(one: LoopEvent) {
          if (one.kind !== 'bidderAnswered') return
          const { question, answer } = one
          const { kind, ...rest } = answer
          heard.push([question, kind, ...Object.values(rest)].join(' '))
        },
      },
      logger: createLogger({
        sink: { write: (line) => log.push(line) },
        level: 'info',
        readable: true,
        linesPerSecondMax: 100,
      }),
      bounds: { pausesMs: [1], hangsMs },
    },
    path,
  )
  ctx.after(() => bidder.stop())
  return { bidder, heard, log }
}

t('the pricing program reads one line per bid request, and responds with one line', async (ctx) => {
  const copy = join(ctx.tmp(), 'lines')
  const { bidder, heard } = open(
    ctx,
    program(
      ctx,
      `
    env | grep -v -e ^PWD= -e ^SHLVL= -e ^_= -e ^OLDPWD= | cut -d= -f1 | sort >${copy}
    while read -r line; do
      echo "$line" >>${copy}
      id=$(echo "$line" | sed 's/.*"id":\\([0-9]*\\),.*/\\1/')
      echo "{\\"id\\":$id,\\"factor\\":0.8}"
    done`,
    ),
  )
  bidder.ask('one', about)
  bidder.ask('two', about)
  await eventually(() => heard.length === 2)
  assert.equal(heard, ['one price 800', 'two price 800'])
  const lines = readFileSync(copy, 'utf8').split('\n')
  const first = lines.findIndex((line) => line.startsWith('{'))
  const known = ['LANG', 'PATH', 'PYTHONUNBUFFERED', 'TZ']
  assert.equal(
    lines.slice(0, first).filter((name) => !known.includes(name)),
    [],
  )
  assert.equal(JSON.parse(lines[first]!), {
    id: 1,
    kind: 'call',
    home: 'a.example',
    tasks: 16,
    cores: 1,
    memory_mib: 1_024,
    gpus: 0,
    walltime_s: 3_600,
    slots: 3,
    row: 'default',
    core_hour: '1000000',
    factor: 1.25,
    cores_free: 3,
    cores_total: 4,
    waiting: 0,
    owes: '107499',
    may_owe: '100000000',
    reputation: 830,
    answer_ms: 500,
  })
})

t(
  "the manual's Python example works, and its sample lines match the current format",
  async (ctx) => {
    const [, example = ''] = /^(#!.*python3\n[^]*?print.*\n)/m.exec(manual)!
    const { bidder, heard } = open(ctx, program(ctx, example))
    bidder.ask('idle', { ...about, coresFree: 4 })
    bidder.ask('half full', { ...about, coresFree: 2 })
    bidder.ask('long', { ...about, coresFree: 1, walltimeSeconds: 86_400 })
    bidder.ask('friend', { ...about, coresFree: 4, home: 'b.example' as SiteName })
    await eventually(() => heard.length === 4)
    const day = ['idle price 800', 'half full price 1300', 'friend price 400']
    const night = ['idle price 600', 'half full price 975', 'friend price 300']
    const [long] = heard.splice(2, 1)
    assert.equal(long, 'long refuse no long jobs while we are busy')
    // The night rate may begin between two requests.
    assert.equal(
      heard,
      heard.map((one, at) => (one === day[at] ? one : night[at])),
    )
    const [shown = ''] = /^ {2}\{"id":7,"kind":"call"[^]*?\}$/m.exec(manual)!
    assert.equal(shown.replaceAll(/\n? +/g, ''), encodeBidderRequest(7, about).trim())
  },
)

t("the manual's shell example works if jq is installed", async (ctx) => {
  const [, example = ''] = /^(#!\/bin\/sh\nexec jq .*\n)/m.exec(manual)!
  if (spawnSync('jq', ['--version']).status !== 0) return
  const { bidder, heard } = open(ctx, program(ctx, example))
  bidder.ask('nobody waits', about)
  bidder.ask('some wait', { ...about, waiting: 3 })
  await eventually(() => heard.length === 2)
  assert.equal(heard, ['nobody waits price 800', 'some wait price 1500'])
})

t('a program that exits is restarted, and its pending requests get no price', async (ctx) => {
  const { bidder, heard, log } = open(ctx, program(ctx, 'read -r line; echo "no disk" >&2; exit 3'))
  bidder.ask('one', about)
  await eventually(() => heard.length === 1)
  assert.equal(heard, ['one nothing it exited with code 3'])
  assert.ok(log.some((line) => line.includes('no disk')))
  // Until the program runs again, each request fails immediately.
  await eventually(() => {
    heard.length = 0
    bidder.ask('two', about)
    return heard.length === 0
  })
  await eventually(() => heard.length === 1)
  assert.equal(heard, ['two nothing it exited with code 3'])
})

t('a program that hangs is terminated', async (ctx) => {
  const { bidder, heard } = open(ctx, program(ctx, 'exec sleep 1000'), 200)
  bidder.ask('one', about)
  await eventually(() => heard.length === 1)
  assert.equal(heard, ['one nothing it did not respond for 0.2 s'])
})

t('an invalid output line fails the oldest pending price request', async (ctx) => {
  const { bidder, heard } = open(ctx, program(ctx, 'read -r line; echo cheap; cat >/dev/null'))
  bidder.ask('one', about)
  await eventually(() => heard.length === 1)
  assert.equal(heard, ['one nothing expected {"id":…}, got cheap'])
})

t('a program that cannot be started is logged, and requests do not wait for it', async (ctx) => {
  const { bidder, heard, log } = open(ctx, '/nowhere/bid')
  await eventually(() => log.some((line) => line.includes('it could not be started')))
  bidder.ask('one', about)
  await eventually(() => heard.length === 1)
  assert.equal(heard, ['one nothing it could not be started'])
  assert.match(checkProgram('/nowhere/bid')!, /an executable file, got "\/nowhere\/bid"$/)
  assert.equal([checkProgram(''), checkProgram('/bin/sh')], [undefined, undefined])
  const loose = program(ctx, 'cat')
  chmodSync(loose, 0o757)
  assert.match(checkProgram(loose)!, `market.bidder: ${loose} is world-writable`)
})

t('[BIDDER-1] parses valid responses, and explains invalid ones', () => {
  const read = (line: string): unknown => parseBidderResponse(line)
  const why = (line: string): string => {
    const { answer } = parseBidderResponse(line)
    return answer.kind === 'nothing' ? answer.why : assert.fail(`${line} was taken`)
  }
  const price = (factorPermille: number) => ({ id: 7, answer: { kind: 'price', factorPermille } })
  assert.equal(read('{"id":7}'), { id: 7, answer: { kind: 'price' } })
  assert.equal(read('{"id":7,"factor":0.8}'), price(800))
  assert.equal(
    read('{"id": 7, "factor": 1.0050000001}'),
    price(1_005),
    'tolerates floating-point error',
  )
  assert.equal(read('{"id":7,"factor":2}'), price(2_000))
  assert.equal(read('{"id":7,"row":"night"}'), { id: 7, answer: { kind: 'price', row: 'night' } })
  assert.match(why('{"id":7,"row":1}'), /^expected "row" with a name from the price list/)
  assert.equal(read('{"id":7,"refuse":"not\\u0007 this week"}'), {
    id: 7,
    answer: { kind: 'refuse', words: 'not  this week' },
  })
  assert.equal(why('[7]'), 'expected {"id":…}, got [7]')
  assert.equal(why('{"factor":1}'), 'expected the "id" of the request, got {"factor":1}')
  assert.equal(why('{"id":7,"facter":1}'), 'expected "factor", "row" or "refuse", got "facter"')
  for (const factor of ['0', '-1', '"1"', 'null', '1e9', '0.0001']) {
    assert.match(why(`{"id":7,"factor":${factor}}`), /^expected "factor" with a number/)
  }
  for (const refuse of ['true', '""', '" "']) {
    assert.match(why(`{"id":7,"refuse":${refuse}}`), /^expected "refuse" with a reason/)
  }
})
