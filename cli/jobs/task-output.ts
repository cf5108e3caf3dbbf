// Prints a task's standard output and standard error on a terminal, for `logs` and `submit --wait`.

import type { Context } from '../base/command.ts'
import type { LogRequest } from './job-home.ts'

type Stream = LogRequest['stream']

/**
 * Prints both streams unmodified, with a heading at each change of stream, as tail(1) does for
 * files. Returns whether the output ends in the middle of a line.
 */
export async function printBoth(
  { terminal, style }: Context,
  read: (stream: Stream) => AsyncIterable<Uint8Array>,
  follow: boolean,
): Promise<boolean> {
  let current: Stream = 'stdout'
  let isLineOpen = false
  const print = async (stream: Stream): Promise<void> => {
    for await (const piece of read(stream)) {
      if (piece.length === 0) continue
      const heading =
        stream === current ? '' : `${isLineOpen ? '\n' : ''}${style.dim(`--- ${stream} ---`)}\n`
      current = stream
      isLineOpen = piece.at(-1) !== 0x0a
      await terminal.out.write(Buffer.concat([Buffer.from(heading), piece]))
    }
  }
  if (follow) await Promise.all([print('stdout'), print('stderr')])
  else await print('stdout').then(() => print('stderr'))
  return isLineOpen
}
