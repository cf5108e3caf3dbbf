// Tests how each endpoint of the local API parses a request, and what it rejects.

import { endpoints } from '../../../node/api/endpoints/table.ts'
import { filesBelow, read as readFile } from '../../docs/pages.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('local API endpoints')

/**
 * `pathParam` is the value of the path's variable segment. Query parameters follow the path in
 * `route`.
 */
function read(route: string, pathParam = '', body = ''): unknown {
  const [path = '', query] = route.split('?')
  const endpoint = endpoints.find((one) => `${one.method} ${one.path}` === path)!
  const asked = endpoint.read({
    pathParam,
    query: new URLSearchParams(query),
    body: Buffer.from(body),
  })
  return asked.ok ? asked.value : `${asked.refusal.reason}: ${asked.refusal.detail}`
}

t('parse query parameters, and apply defaults for missing ones', () => {
  const none = {
    user: undefined,
    name: undefined,
    like: undefined,
    owner: undefined,
    site: undefined,
    queue: undefined,
    shown: undefined,
    project: undefined,
    is: undefined,
    before: undefined,
  }
  assert.equal(read('GET /v1/jobs'), { ...none, state: 'open', limit: 100, skip: 0 })
  assert.equal(read('GET /v1/jobs?state=all&user=me&limit=7&is=held&name=x'), {
    ...none,
    state: 'all',
    user: 'me',
    limit: 7,
    skip: 0,
    is: 'held',
    name: 'x',
  })
  assert.equal(read('GET /v1/jobs/:id?tasks=3-5,9', 'abcd'), {
    id: 'abcd',
    received: 0,
    tasks: [
      [3, 5],
      [9, 9],
    ],
    wait: 0,
  })
  assert.equal(read('GET /v1/jobs/:id/log?task=3&stream=stderr&follow=1', 'abcd'), {
    id: 'abcd',
    task: 3,
    stream: 'stderr',
    follow: true,
  })
  assert.equal(read('GET /v1/jobs/:id/results/file?path=out%2Fa+b', 'abcd'), {
    id: 'abcd',
    path: 'out/a b',
  })
  assert.equal(read('GET /v1/batch?jobs=abcdef012345,abcdef012346'), {
    before: undefined,
    since: undefined,
    jobs: ['abcdef012345', 'abcdef012346'],
    state: 'open',
    user: undefined,
    limit: 1_000,
    numbers: undefined,
    beside: false,
    recent: undefined,
    also: undefined,
  })
  const chosen = read('GET /v1/view/jobs?state=done,failed&-name=a*,b&shown=abcdef012345') as object
  assert.equal(
    Object.entries(chosen).filter(([, value]) => value !== undefined),
    [
      ['state', 'done,failed'],
      ['-name', 'a*,b'],
      ['whose', 'own'],
      ['skip', 0],
      ['limit', 50],
      ['shown', ['abcdef012345']],
    ],
  )
  assert.equal(
    read('GET /v1/view/jobs?-state=broken'),
    'malformed: expected ?-state= as one or more of pending, held, cannot-run, placing, queued, ' +
      'booked, running, suspended, returning, done, failed, cancelled, expired, comma-separated',
  )
  assert.equal(read('GET /v1/ledger/notes?from=7&limit=9'), { from: 7, limit: 9 })
  assert.equal(read('GET /v1/ledger/digest?day=20000'), { day: 20_000 })
  assert.equal(read('GET /v1/sites/:site/log?path=checkpoint', 'site-b'), {
    site: 'site-b',
    path: 'checkpoint',
  })
})

t('parse request bodies', () => {
  assert.equal(read('POST /v1/jobs', '', 'a note'), { job: 'a note' })
  assert.equal(read('POST /v1/jobs', '', '{"job":"a note","alter":"changes"}'), {
    job: 'a note',
    alter: 'changes',
  })
  assert.equal(read('POST /v1/jobs/:id/cancel', 'abcd', 'x'), { id: 'abcd', note: 'x' })
  assert.equal(read('POST /v1/credit', '', '{"site":"site-b","limit":"7"}'), {
    site: 'site-b',
    limit: 7n,
  })
  assert.equal(read('POST /v1/invites', '', '{"valid_seconds":3600}'), { valid_seconds: 3_600 })
})

t('reject invalid input with a message that states what was expected', () => {
  for (const [route, place, body, detail] of [
    [
      'GET /v1/jobs/:id',
      'xyz1',
      '',
      'expected a job number or an id of 4 to 12 hexadecimal digits, got "xyz1"',
    ],
    ['PUT /v1/chunks/:hash', 'AB', '', 'expected a hash of 64 hexadecimal digits, got "AB"'],
    ['GET /v1/sites/:site/pair', 'A B', '', 'expected a site name, got "A B"'],
    ['GET /v1/jobs?limit=0', '', '', 'expected limit to be an integer from 1 to 1000, got "0"'],
    ['GET /v1/jobs/:id/log?follow=yes', 'abcd', '', 'expected follow to be 0 or 1, got "yes"'],
    ['GET /v1/ledger/notes?from=-1', '', '', 'expected from to be an integer from 0 to '],
    [
      'GET /v1/jobs/:id/results/file',
      'abcd',
      '',
      'expected ?path= with a path from the list of results',
    ],
    ['GET /v1/jobs/:id/tree/file?path=', 'abcd', '', 'expected ?path= with the path of a file'],
    ['GET /v1/jobs/:id/tree?task=x', 'abcd', '', 'expected task to be an integer'],
    ['GET /v1/jobs/:id?tasks=x', 'abcd', '', 'expected ?tasks= as ranges such as 3-5,9'],
    ['GET /v1/batch?jobs=abcd', '', '', 'expected ?jobs= with at most 1000 complete job ids'],
    ['GET /v1/ledger/digest?day=07', '', '', 'expected ?day= with the number of days since 1970'],
    ['GET /v1/ledger/receipt?entry=x', '', '', "expected ?entry= with a statement's sid"],
    ['POST /v1/jobs', '', '{"alter":"a note"}', 'job'],
    ['POST /v1/jobs', '', '{"job":"a note","secrets":["hidden"]}', 'an invalid value'],
    ['POST /v1/credit', '', '{"site":', 'expected JSON: '],
    ['POST /v1/credit', '', '{"site":"A B","limit":"7"}', 'expected a site name'],
    ['POST /v1/invites', '', '{"valid_seconds":1}', 'expected an integer from 60'],
    ['POST /v1/chunks/missing', '', '{"hashes":["x"]}', 'expected 64 hexadecimal digits'],
  ] as const) {
    assert.match(String(read(route, place, body)), detail)
  }
})

t('each administrative change is logged as the equivalent gridnode command', () => {
  const logged = (path: string, body: object, response?: object): string | undefined =>
    endpoints
      .find((one) => one.method === 'POST' && one.path === path)
      ?.log?.(read(`POST ${path}`, '', JSON.stringify(body)) as object, response)
      .join(' ')
  assert.equal(
    logged('/v1/refunds', { job: 'abcd', reason: 'outage' }, { amount: '2500000' }),
    'refund abcd 2.50 --reason outage',
  )
  assert.equal(
    logged('/v1/guests/unblock', { site: 'site-b', user: 'eve' }),
    'guests unblock eve@site-b',
  )
  assert.equal(logged('/v1/people/erase', { user: 'eve' }), 'people erase') // verbatim
  for (const { method, path, access, log } of endpoints) {
    assert.equal(log !== undefined, method !== 'GET' && access.socket === 'admin', path)
  }
})

t('every API path that the command-line client uses has an endpoint', () => {
  const known = new Set(endpoints.map(({ path }) => path.replace(/:\w+/, '*')))
  const named = filesBelow('cli', '.ts').flatMap((file) =>
    [...readFile(file).matchAll(/['`](?:[A-Z]+ )?(\/v1\/[^'`]*)['`]/g)].map(
      ([, path = '']) => path,
    ),
  )
  assert.ok(named.length > 50)
  const unknown = named.filter((path) => !known.has(path.replace(/:\w+/, '*')))
  assert.equal(unknown, [])
})
