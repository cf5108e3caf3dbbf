// A notebook's connection survives two minutes without traffic behind nginx, whose default timeout
// is one minute [STREAM-2].

import { setTimeout as sleep } from 'node:timers/promises'
import { openFederation } from '../e2e/federation.ts'
import { openNotebook, settingsBehindNginx } from '../e2e/remote/notebook.ts'
import { assert, suite } from '../harness.ts'
import { freePort } from '../real/free-ports.ts'

suite('Jupyter')('runs a cell after two quiet minutes behind nginx', async (ctx) => {
  const webPort = await freePort()
  const federation = await openFederation(ctx, {
    sites: [
      { name: 'home', set: settingsBehindNginx(webPort) },
      { name: 'host', set: { 'scheduler.sandbox': '"bubblewrap"' } },
    ],
  })
  const home = federation.site('home')
  const notebook = await openNotebook(ctx, { home, webPort, host: 'host', folder: ctx.tmp() })
  assert.equal(await notebook.runCell('x = 6; print(x, end="")'), '6')
  await sleep(120_000)
  assert.equal(await notebook.runCell('print(x * 7, end="")'), '42')
  await notebook.close()
})
