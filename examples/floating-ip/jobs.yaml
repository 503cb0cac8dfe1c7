version: 1
jobs:
  address:
    description: A floating IP address that expires by itself
    env:
      ADDRESS: 192.0.2.10                   # An unused address in the hosts' network
      INTERFACE: eth0
    capabilities: [net_admin, net_raw]
    # The previous host may have the address for 2 more seconds, and its kernel can be up to 1.25
    # seconds late in removing it.
    pre_start: [sleep, 4]
    shell: |
      set -e
      renew() { ip address replace "$ADDRESS/32" dev "$INTERFACE" valid_lft 2 preferred_lft 2; }
      renew
      # Tell the neighbors that the address has moved.
      arping -q -U -c 3 -I "$INTERFACE" "$ADDRESS" &
      while sleep 0.5; do renew; done
    ready: {command: 'ip -oneline address show to "$ADDRESS" | grep -q .'}
