/** The script of mirrorctl-address@.service, in a network namespace with both ends of a cable. */
import { spawnSync } from 'node:child_process';
import path from 'node:path';
import { execa } from 'execa';
import { expect } from 'vitest';
import { missing, testUnless } from '../io/scratch-devices.ts';

const SCRIPT = path.resolve(import.meta.dirname, '../../packaging/systemd/floating-address');
const noNetwork = spawnSync('unshare', ['--net', 'true']).status === 0 ? null : 'needs root';

const SCENE = `
ip link add near type veth peer name far
echo 1 >/proc/sys/net/ipv6/conf/near/disable_ipv6
ip link set near up; ip link set far up
ip address add 192.0.2.1/25 dev near
ip address add 2001:db8::1/64 dev far nodad
list() { ip -oneline address show scope global | awk '{ print $2, $4 }' | sort | xargs; }
sent() { awk '$1 == "near:" { print $11 }' /proc/net/dev; }
until ip link show near | grep -q 'state UP'; do sleep 0.05; done
for address in 192.0.2.100 192.0.2.100 2001:db8::100; do "$0" add $address; done
ip address delete 192.0.2.100/25 dev near
"$0" keep 192.0.2.100 &
until list | grep -q 192.0.2.100; do sleep 0.2; done
kill $!
list
[ "$(sent)" = 0 ] || echo announced
for address in 192.0.2.1 192.0.2.200 host; do "$0" add $address 2>&1 | cut -d ';' -f 1; done
for address in 192.0.2.100 2001:db8::100 192.0.2.1; do "$0" remove $address; done
list
`;

testUnless(missing('ip') ?? noNetwork)(
  'a floating address finds its network, is announced and put back, and the address of the machine stays',
  async () => {
    const { stdout } = await execa('unshare', ['--net', 'bash', '-ec', SCENE, SCRIPT]);
    expect(stdout.split('\n')).toEqual([
      'far 2001:db8::1/64 far 2001:db8::100/64 near 192.0.2.1/25 near 192.0.2.100/25',
      'announced',
      '192.0.2.1 belongs to this machine',
      'no network of this machine contains 192.0.2.200',
      'host is no IP address',
      'far 2001:db8::1/64 near 192.0.2.1/25',
    ]);
  },
);
