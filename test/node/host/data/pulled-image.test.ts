// A node must pull the same manifest that the daemon has fetched under its address guard.

import { dockerHubNames } from '../../../../node/data/logins/registry-login.ts'
import { referenceOf } from '../../../../node/host/data/pulled-image.ts'
import type { Hash } from '../../../../protocol/base/ids.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('images that compute nodes pull')
const sha256 = 'ab'.repeat(32) as Hash
const reference = (repository: string, version = `sha256:${sha256}`): string =>
  referenceOf({ url: `${repository}/manifests/${version}`, sha256 })

t('[IMAGE-6] the image reference names the registry, the repository and the digest', () => {
  assert.equal(
    [`https://${dockerHubNames[1]}/v2/library/debian`, 'http://127.0.0.1:5000/v2/a/b'].map((one) =>
      reference(one),
    ),
    [`docker.io/library/debian@sha256:${sha256}`, `127.0.0.1:5000/a/b@sha256:${sha256}`],
  )
})

t(
  '[IMAGE-6] an image URL is rejected if a compute node could resolve it to a different image',
  () => {
    for (const url of ['http://images.example/v2/a', 'https://images/v2/a']) {
      assert.throws(() => reference(url), /standard URL/)
    }
    assert.throws(() => reference('https://images.example/v2/a', 'latest'), /standard URL/)
    assert.throws(() => reference('https://images.example/v2/a/../b'), /invalid image/)
  },
)
