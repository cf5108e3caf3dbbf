// The `[console]` section of the config: where the web console is served, and what users can see in
// it.

import * as v from 'valibot'
import { ok, refuse } from '../../protocol/base/outcome.ts'
import { key, optionalKey, type ListenAddress } from './fields.ts'
import * as fields from './fields.ts'

const daySeconds = 86_400

/** How much of a job is visible to users other than its owner. */
type OthersSee = 'summary' | 'none' | 'all'

export interface ConsoleConfig {
  /** File mode of console.sock. */
  readonly socketMode: number
  /** URL of the reverse proxy in front of the console; '' for none. */
  readonly url: string
  readonly listen: ListenAddress | 'off'
  /** Session lifetime over https. It is shorter over http. */
  readonly staySeconds: number
  readonly others: OthersSee
  /** Origins that may embed the console in a frame. */
  readonly frames: readonly string[]
}

const origins = fields.lines('origins such as "https://portal.uni.example"', (text) =>
  /^https:\/\/[a-z0-9][a-z0-9.-]{0,252}(:\d{1,5})?$/.test(text)
    ? ok(text)
    : refuse({
        detail:
          'expected an origin without a path, such as "https://portal.uni.example", got ' +
          JSON.stringify(text),
      }),
)

export const consoleSchema = v.object({
  socket_mode: optionalKey(
    'File mode of console.sock. "0660" also grants access to the group of the data directory\'s ' +
      'owner, so that a web server can connect without access to node.sock.',
    fields.socketMode(),
    { otherwise: 'the value of api.socket_mode', example: '"0600"' },
  ),
  url: key(
    'Public URL of a web server that proxies the web console, such as ' +
      '"https://grid.uni.example/". If unset, users reach the console with \'gridnode open\'.',
    fields.text(
      'a URL such as "https://grid.uni.example/"',
      /^(https:\/\/[^\s/?#@]+\/([^\s?#]*\/)?)?$/,
    ),
    '',
  ),
  listen: key(
    'TCP address on which to serve the console, for a web server that cannot use console.sock. ' +
      'Every user of this machine can then reach the login page. A non-loopback address requires ' +
      'url.',
    fields.listenAddress(),
    'off',
  ),
  session_lifetime: key(
    'Lifetime of a browser session over https. Sessions over http and administrator sessions ' +
      'last at most 12 hours.',
    fields.seconds({ min: 600, max: 366 * daySeconds }),
    '30d',
  ),
  job_visibility: key(
    'Visibility of other users\' jobs, in the console and on a shared socket. "summary": name, ' +
      "state, resources and cost, unless Slurm's PrivateData hides jobs or usage. " +
      '"all": also scripts, logs and results. "none": nothing.',
    fields.word('summary', 'none', 'all'),
    'summary',
  ),
  frame_ancestors: key(
    'Origins that may embed the console in a frame, such as ["https://portal.uni.example"].',
    origins,
    [],
  ),
})

type ConsoleRead = v.InferOutput<typeof consoleSchema>

/** @param apiMode the file mode of node.sock */
export function buildConsole(read: ConsoleRead, apiMode: number): ConsoleConfig {
  return {
    socketMode: read.socket_mode ?? apiMode,
    url: read.url,
    listen: read.listen,
    staySeconds: read.session_lifetime,
    others: read.job_visibility,
    frames: read.frame_ancestors,
  }
}

export function* consoleIssues({
  console: { listen, url },
}: {
  readonly console: ConsoleRead
}): fields.Issues {
  if (listen === 'off' || url !== '' || /^(127\.|::1$)/.test(listen.host)) return
  yield [
    ['console', 'listen'],
    'expected a loopback address such as "127.0.0.1:7790"; other addresses require ' +
      'console.url, because login credentials must not cross a network unencrypted',
  ]
}
