// Fuzzes the first bytes of a connection to the port, the hello of a link, and the relay protocol.

import { parseHello } from '../../node/net/routes/hello.ts'
import { parsePreamble, ticketPreamble } from '../../node/net/routes/preamble.ts'
import { parseRelayRequest, parseRelayResponse } from '../../node/net/routes/relay-messages.ts'
import { codeOf } from '../../node/system/failure.ts'
import { requireThat, same } from './require-that.ts'
import type { Target } from './target.ts'

const ticket = '0123456789abcdef'.repeat(2)

export const routeTargets: readonly Target[] = [
  {
    name: 'port-preamble',
    bytes: true,
    cost: 1,
    seeds: () => [
      '\x13/multistream/1.0.0\n',
      `${ticketPreamble(ticket).toString('latin1')}\x16`,
      `\x16\x03\x01\x00\x50${'h'.repeat(9)}${ticket}${'b'.repeat(39)}`,
    ],
    check(input) {
      const bytes = Buffer.from(input, 'latin1')
      const whole = parsePreamble(bytes)
      requireThat(
        whole !== undefined || bytes.length < 5 + 16 * 1024,
        'the port buffers one record',
      )
      requireThat((whole?.consumedBytes ?? 0) <= bytes.length, 'only received bytes are consumed')
      const early = parsePreamble(bytes.subarray(0, bytes.length >> 1))
      if (early) same(JSON.stringify(early), JSON.stringify(whole))
    },
  },
  {
    name: 'relay-messages',
    cost: 1,
    seeds: () =>
      [
        { kind: 'connect', to: 'b.example' },
        { kind: 'callback', from: 'a.example', ticket },
        { ticket },
        { incarnation: ticket.slice(16), opens: 1, clockMs: 1, version: '1.0' },
      ].map((one) => JSON.stringify(one)),
    check(input) {
      for (const parse of [parseRelayRequest, parseHello]) {
        const text = JSON.stringify(unlessMalformed(() => parse(input)))
        if (text) same(JSON.stringify(parse(text)), text)
      }
      const granted = unlessMalformed(() => parseRelayResponse(input))
      if (granted) requireThat(ticketPreamble(granted).length === 17, 'a ticket has 16 bytes')
    },
  },
]

function unlessMalformed<T>(parse: () => T): T | undefined {
  try {
    return parse()
  } catch (error) {
    if (codeOf(error) === 'malformed') return undefined
    throw error
  }
}
