// Copies a local TCP connection to and from the session that forwards it [PORT-1].
//
// Invariants: each direction ends separately. The client sees a regular end only after all data of
// the task's server; otherwise the connection is reset.

import type { Socket } from 'node:net'
import { parsePortEnd } from '../../node/web/session.ts'
import type { Session } from './session.ts'

const errorCharactersMax = 1_000

export function copyConnection(
  socket: Socket,
  session: Session,
  { reset, note }: { readonly reset: () => void; readonly note: (text: string) => void },
): void {
  const { stream } = session
  let [received, errors] = [0, '']
  /** The length of the output, known once the server has closed its direction. */
  let length: number | undefined
  const endIfComplete = (): void => {
    if (length !== undefined && received >= length && socket.writable) socket.end()
  }
  const onSessionEnd = (): void => {
    const { code = 0, detail = '' } = session.exit() ?? {}
    if (code === 0) return socket.destroySoon()
    if (length === undefined && detail !== '') note(`closed a connection: ${detail}`)
    if (socket.writable) socket.write('', reset)
    else if (socket.writableFinished) reset()
    else socket.once('finish', reset)
  }
  session.errors.on('data', (bytes: Buffer) => {
    errors += bytes.toString('latin1')
    length ??= parsePortEnd(errors)
    errors = errors.slice(-errorCharactersMax)
    endIfComplete()
  })
  stream.on('error', reset).once('end', onSessionEnd)
  socket.pipe(stream).pipe(socket, { end: false })
  stream.on('data', (bytes: Buffer) => {
    received += bytes.length
    endIfComplete()
  })
}
