// Tests the guard's classes of origins and addresses as pure functions [DATA-7].

import { isPublicAddress, originAccess } from '../../../node/data/guard.ts'
import { environmentProxy } from '../../../node/data/proxy.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('address filter for remote data')
const words = (text: string): string[] => text.trim().split(/\s+/)

t('special-purpose IP addresses are not public, in any IPv6 notation', () => {
  const ipv4 = words(`0.0.0.0 0.1.2.3 10.255.255.255 100.64.0.0 100.127.255.255 127.0.0.1
    168.63.129.16 169.254.169.254 172.16.0.0 172.31.255.255 192.0.0.170 192.0.2.1 192.88.99.1
    192.168.1.1 198.19.255.255 198.51.100.1 203.0.113.1 224.0.0.1 240.0.0.1 255.255.255.255`)
  const ipv6 = words(`:: ::1 ::8.8.8.8 ::ffff:7f00:1 ::ffff:0:8.8.8.8 64:ff9b:1::808:808 100::1
    2001::1 2001:2::1 2001:db8::1 2002:7f00:1::1 2002:a00:1:: 3fff::1 5f00::1 fc00::1 fd00:ec2::254
    fe80::1 fe80::1%eth0 2a00::1%eth0 fec0::1 ff02::1`)
  const invalid = ['', 'example.org', '0x7f.1', '010.0.0.1', '8.8.8.8/8']
  const forms = ipv4.flatMap((one) => [one, `::ffff:${one}`, `64:ff9b::${one}`])
  const passed = [...forms, ...ipv6, ...invalid].filter((one) => isPublicAddress(one, []))
  assert.equal(passed, [])
})

t('addresses just outside special-purpose networks are public', () => {
  const all = words(`1.0.0.0 9.255.255.255 11.0.0.0 100.63.255.255 100.128.0.0 172.15.255.255
    172.32.0.0 223.255.255.255 ::ffff:11.0.0.1 64:ff9b::b00:1 2002:b00:1:: 2001:200::1 2A00::1`)
  assert.equal(
    all.filter((one) => !isPublicAddress(one, [])),
    [],
  )
})

t(
  'an excluded network is denied in every address notation; a malformed exclusion denies all addresses',
  () => {
    const excluded = ['11.1.0.0/16', '2a00:1::/32', '12.0.0.1']
    const denied = words(
      '11.1.2.3 ::ffff:11.1.2.3 64:ff9b::b01:203 2002:b01:203:: 2a00:1::5 12.0.0.1',
    )
    assert.equal(
      denied.filter((one) => isPublicAddress(one, excluded)),
      [],
    )
    assert.ok(['11.2.0.0', '2a00:2::', '12.0.0.2'].every((one) => isPublicAddress(one, excluded)))
    assert.equal(isPublicAddress('11.2.0.0', ['10.0.0.0/33']), false)
  },
)

t('"public" allows only HTTPS on port 443, and other origins must match exactly', () => {
  const policy = { from: ['public', 'http://store.test:9000'], never: [] }
  const expected = {
    'https://a.test:443/x': 'public',
    'http://STORE.test:9000/x': 'exact',
    'http://a.test/': 'denied',
    'https://a.test:8443/': 'denied',
    'https://store.test:9000/': 'denied',
    'http://store.test:9000@a.test/': 'denied',
    'blob:http://store.test:9000/x': 'denied',
    'file:///etc/passwd': 'denied',
  }
  for (const [url, access] of Object.entries(expected)) {
    assert.equal(originAccess(new URL(url), policy), access, url)
  }
  assert.equal(originAccess(new URL('https://a.test/'), { from: [], never: [] }), 'denied')
})

t('the command line selects its proxy from the environment', () => {
  const environment = {
    HTTPS_PROXY: 'secure.test:1',
    http_proxy: 'http://plain.test:2',
    no_proxy: '.inner.test, b.test:8080,10.0.0.0/8',
  }
  const expected = {
    'https://a.test/': 'secure.test:1',
    'http://b.test/': 'plain.test:2',
    'https://winner.test/': 'secure.test:1',
    'https://x.inner.test/': undefined,
    'http://b.test:8080/': undefined,
    'http://10.1.1.1/': undefined,
    'http://127.0.0.1:5000/': undefined,
  }
  for (const [url, host] of Object.entries(expected)) {
    assert.equal(environmentProxy(new URL(url), environment)?.host, host, url)
  }
})
