// Tests the structured log: the line format, the redaction of secrets, and the size and rate
// limits.

import { createLogger, type LoggerOptions } from '../../../node/system/logger.ts'
import { isoTime } from '../../../protocol/base/months.ts'
import { assert, suite } from '../../harness.ts'

function open(options: Partial<LoggerOptions> = {}) {
  const lines: string[] = []
  const time = { epochMs: Date.UTC(2026, 10, 20, 12, 4, 31, 123) }
  const logger = createLogger({
    sink: { write: (line) => lines.push(line) },
    level: 'info',
    readable: false,
    linesPerSecondMax: 100,
    now: () => time.epochMs,
    ...options,
  })
  return { lines, time, logger }
}

const t = suite('structured logger')

t('writes one JSON line per event', () => {
  const { lines, logger } = open()
  logger.with({ part: 'net' }).info('a peer\nis up', {
    site: 'site-b',
    level: 'mine',
    amount: 12n,
    bytes: new Uint8Array(3),
    of: new Map([['a', 1]]),
  })
  logger.debug('not shown')
  assert.equal(lines.length, 1)
  assert.ok(lines[0]?.endsWith('\n'))
  assert.equal(JSON.parse(lines[0] ?? ''), {
    at: '2026-11-20T12:04:31.123Z',
    level: 'info',
    text: 'a peer\nis up',
    part: 'net',
    site: 'site-b',
    level_: 'mine',
    amount: '12',
    bytes: '[3 bytes]',
    of: { a: 1 },
  })
})

t('writes readable lines without control characters', () => {
  const { lines, logger } = open({ readable: true })
  logger.warn('hello\u001b[31m\nthere', { site: 'site-b', note: 'two words\r\n', count: 3 })
  assert.equal(lines, [
    '12:04:31.123 warn: hello [31m there site=site-b ' + 'note="two words\\r\\n" count=3\n',
  ])
})

t('redacts secrets', () => {
  const { lines, logger } = open()
  const seed = `gridnode-join-v1.${'ab'.repeat(32)}`
  logger.info(`the seed ${seed}`, {
    networkSecret: 'x',
    token: 'y',
    nested: { password: 'z', text: `in ${seed}` },
    line: 'use gridnode-join-v1.eyJhIjoxfQ now',
    error: new Error(`bad ${seed}`),
  })
  const text = lines.join('')
  for (const secret of [seed, 'eyJhIjoxfQ', '"x"', '"y"', '"z"']) assert.notMatch(text, secret)
  assert.match(text, 'the seed [secret]')
})

t('limits the size of lines and fields, and their nesting depth', () => {
  const { lines, logger } = open()
  const loop: Record<string, unknown> = {}
  loop['loop'] = loop
  const many = Array.from({ length: 1_000 }, () => 'y'.repeat(5_000))
  logger.info('x'.repeat(100_000), { loop, many })
  logger.info('fine', { fn: () => 1, not: Number.NaN })
  assert.ok((lines[0]?.length ?? 0) < 20_000)
  assert.equal(JSON.parse(lines[0] ?? '').fields, 'too long')
  assert.equal(JSON.parse(lines[1] ?? '').not, 'NaN')
})

t('drops lines above the rate limit, and reports their number', () => {
  const { lines, time, logger } = open({ linesPerSecondMax: 10 })
  for (let i = 0; i < 50; i++) logger.info(`line ${i}`)
  assert.equal(lines.length, 10)
  time.epochMs += 1_000
  logger.info('again')
  assert.equal(
    lines.slice(10).map((line) => JSON.parse(line).text),
    ['log lines were dropped', 'again'],
  )
  assert.equal(JSON.parse(lines[10] ?? '').lines, 40)
  assert.equal(logger.counters(), { debug: 0, info: 51, warn: 0, error: 0, left_out: 40 })
})

t('never blocks on its sink, and never throws', () => {
  const stuck = open({ sink: { write: () => true, writableLength: 2 ** 30 } })
  stuck.logger.error('x')
  assert.equal(stuck.logger.counters()['left_out'], 1)
  const broken = open({
    sink: {
      write: () => {
        throw new Error('EPIPE')
      },
    },
  })
  broken.logger.error('x')
  assert.equal(broken.logger.counters()['left_out'], 1)
})

t('formats timestamps as Date.toISOString does', () => {
  for (let day = 0; day < 200_000; day += 37) {
    const epochMs = day * 86_400_000 + ((day * 7_919_131) % 86_400_000)
    assert.equal(isoTime(epochMs), new Date(epochMs).toISOString())
  }
})
