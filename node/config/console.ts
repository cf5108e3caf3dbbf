// The section `[console]` of the config: where the web console is to be had, and what it shows to
// whom.

import * as v from 'valibot'
import { ok, refuse } from '../../protocol/base/outcome.ts'
import { key, openKey, type ListenAddress } from './fields.ts'
import * as fields from './fields.ts'

const daySeconds = 86_400

/** How much of a job people see who have not handed it in. */
export type OthersSee = 'summary' | 'none' | 'all'

export interface ConsoleConfig {
  /** Of console.sock. */
  readonly socketMode: number
  /** Of the web server before the console; '' without one. */
  readonly url: string
  readonly listen: ListenAddress | 'off'
  /** Over https; over http it is less. */
  readonly staySeconds: number
  readonly others: OthersSee
  /** Origins of pages that may show the console in a frame. */
  readonly frames: readonly string[]
}

const origins = fields.lines('addresses such as "https://portal.uni.example"', (text) =>
  /^https:\/\/[a-z0-9][a-z0-9.-]{0,252}(:\d{1,5})?$/.test(text)
    ? ok(text)
    : refuse({
        detail:
          'expected an address without a path, such as "https://portal.uni.example", got ' +
          JSON.stringify(text),
      }),
)

export const consoleSchema = v.object({
  socket_mode: openKey(
    'Who may open console.sock. With "0660" also the group of the data directory\'s owner, such ' +
      'as a web server, which then needs no way to node.sock.',
    fields.socketMode(),
    { otherwise: 'that of api.socket_mode', example: '"0600"' },
  ),
  url: key(
    'The address of a web server that shows the web console to everybody, such as ' +
      '"https://grid.uni.example/". Without it gridnode open brings the console to the browser.',
    fields.text(
      'an address such as "https://grid.uni.example/"',
      /^(https:\/\/[^\s/?#@]+\/([^\s?#]*\/)?)?$/,
    ),
    '',
  ),
  listen: key(
    'Where to serve the console over TCP, for a web server that cannot open console.sock. ' +
      'Everybody on this machine then reaches its first page. Other machines only with url.',
    fields.listenAddress(),
    'off',
  ),
  stay: key(
    'How long a browser stays logged in over https. Over http it is 12 hours at most, and for ' +
      'an administrator always.',
    fields.seconds({ min: 600, max: 366 * daySeconds }),
    '30d',
  ),
  others: key(
    'What users see of other users\' jobs, in the console and at a shared socket. "summary": ' +
      'name, state, resources and cost. "all": also scripts, logs and results. "none": nothing.',
    fields.word('summary', 'none', 'all'),
    'summary',
  ),
  frames: key(
    'Pages that may show the console within them, such as ["https://portal.uni.example"].',
    origins,
    [],
  ),
})

type ConsoleRead = v.InferOutput<typeof consoleSchema>

/** @param apiMode of node.sock */
export function buildConsole(
  { stay, socket_mode: socketMode, ...read }: ConsoleRead,
  apiMode: number,
): ConsoleConfig {
  return { ...read, socketMode: socketMode ?? apiMode, staySeconds: stay }
}

export function* consoleFaults({
  console: { listen, url },
}: {
  readonly console: ConsoleRead
}): Iterable<readonly [readonly string[], string]> {
  if (listen === 'off' || url !== '' || /^(127\.|::1$)/.test(listen.host)) return
  yield [
    ['console', 'listen'],
    'expected an address of this machine alone, such as ' +
      '"127.0.0.1:7790". Others need console.url: what logs a browser in must not cross a network ' +
      'that can read it',
  ]
}
