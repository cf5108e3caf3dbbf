// `gridnode account certificate`: prints the certificate with which programs verify the site's port.

import { curlPin } from '../../../protocol/api/gateway.ts'
import { printResult, type Command } from '../../base/command.ts'
import { usageFailure } from '../../base/failure.ts'

export const certificate: Command = {
  usage: ['[options]'],
  about:
    "Prints the certificate of the authority that signs the certificate of the site's port, in " +
    'PEM format. A program that uses the HTTP API verifies the site with it. It changes only with ' +
    "the site's name or network key.",
  options: {},
  notes:
    'Trust it only for connections to this site. In the trust store of a system, it would let ' +
    'the site impersonate any server.',
  examples: [
    ['gridnode account certificate >site.pem', 'save it for curl --cacert or a TLS library'],
  ],
  async run({ args, client, json, terminal }) {
    if (args.words.length > 0) throw usageFailure(`unexpected argument '${args.words[0]}'`)
    const { site, key, certificate: pem } = await client().call('GET /v1/gateway')
    return printResult({ terminal, json }, { site, certificate: pem, pin: curlPin(key) }, () => pem)
  },
}
