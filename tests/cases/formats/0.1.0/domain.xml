<domain type="kvm">
  <name>control1</name>
  <metadata>
    <stack:machine xmlns:stack="https://nornir-stack.example/machine">
      <stack:host_key>ssh-ed25519 AAAA</stack:host_key>
    </stack:machine>
  </metadata>
</domain>
