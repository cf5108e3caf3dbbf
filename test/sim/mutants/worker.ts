// A worker that is bundled with an injected bug. It stops each run at the length of the shortest
// failure so far.

import { parentPort, workerData } from 'node:worker_threads'
import { run } from '../run.ts'
import { lawOf } from '../shrink.ts'
import { profileOfFind, type Find } from './finds.ts'
import type { Word } from './hunt.ts'

class LongEnough extends Error {}

let linesMax = Infinity
for (const find of workerData as readonly Find[]) {
  let lines = 0
  let word: Word = { find }
  const trace = (): void => {
    if (++lines >= linesMax) throw new LongEnough()
  }
  try {
    run(profileOfFind(find), { trace })
  } catch (error) {
    if (lines < linesMax) {
      linesMax = lines
      word = { find, law: lawOf(error), lines }
    }
  }
  parentPort?.postMessage(word)
}
