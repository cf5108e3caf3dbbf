// Turns mail, as the mail program receives it, into the text that its reader sees.

import { unescape } from 'node:querystring'

/** Unfolds the subject, and decodes a quoted-printable body. */
export function decodedMail(mail: string): string {
  const [head = '', body = ''] = mail.split(/(?<=\n\n)(.*)/s)
  const text = /^Content-Transfer-Encoding: quoted-printable$/m.test(head)
    ? unescape(body.replaceAll('=\n', '').replaceAll('%', '%25').replaceAll('=', '%'))
    : body
  return head.replaceAll('\n ', ' ') + text
}
