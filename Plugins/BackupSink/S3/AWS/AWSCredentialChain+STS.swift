#if S3
  import BorealisBackupSink
  import BorealisCrypto
  import BorealisHTTPClient
  import BorealisSystem
  import Foundation

  // Roles that are assumed through the Security Token Service.
  extension AWSCredentialChain {
    /// Assumes a role by means of a request that is signed with `keys`.
    func assume(_ role: String, _ profile: [String: String], with keys: AWSCredentials) throws(BackupSinkError)
      -> AWSLease
    {
      var fields = ["Action": "AssumeRole", "RoleArn": role]
      fields["RoleSessionName"] = profile["role_session_name"]
      fields["ExternalId"] = profile["external_id"]
      fields["DurationSeconds"] = profile["duration_seconds"]
      return try callSTS(fields, signedWith: keys)
    }

    /// Assumes a role with a web identity token, such as that of a Kubernetes service account.
    func assume(_ role: String, session: String?, tokenFile: String) throws(BackupSinkError) -> AWSLease {
      var fields = ["Action": "AssumeRoleWithWebIdentity", "RoleArn": role]
      fields["RoleSessionName"] = session
      fields["WebIdentityToken"] = try token(in: tokenFile)
      return try callSTS(fields, signedWith: nil)
    }

    private func callSTS(_ given: [String: String], signedWith keys: AWSCredentials?) throws(BackupSinkError)
      -> AWSLease
    {
      let target = try url("/", at: settings.endpoint(of: "sts", host: "sts", region: region), of: "STS")
      let service = "STS at \(target.host)"
      let defaults = ["Version": "2011-06-15", "RoleSessionName": "borealis-\(time(nil))"]
      let form = Array(RequestSigning.query(given.merging(defaults) { first, _ in first }).utf8)
      func send(at seconds: Int) throws(BackupSinkError) -> HTTPResponse {
        var headers = ["host": target.host, "content-type": "application/x-www-form-urlencoded"]
        if let keys {
          headers = Signature(credentials: keys, service: "sts", region: region, time: seconds)
            .headers(method: "POST", path: target.path, query: "", headers: headers, body: form)
        }
        let request = HTTPRequest(method: "POST", url: target.text, headers: headers, body: form)
        return try exchange(request, options(for: target.text), with: service)
      }
      var response = try send(at: time(nil))
      // STS has no error code of its own for a wrong clock, so a request that fails while the clocks differ by more
      // than four minutes is signed again with the server's time.
      if response.status != 200, keys != nil, let serverTime = response.serverTime, abs(serverTime - time(nil)) > 240 {
        response = try send(at: serverTime)
      }
      let secrets = [given["WebIdentityToken"], keys?.sessionToken, keys?.secretKey]
      let advice = "; check that the role \(given["RoleArn"] ?? "") exists and trusts this identity"
      let xml = ParsedXML(try body(of: response, from: service, hiding: secrets, advice: advice))
      func field(_ name: String) -> String? { xml[name]?.trimmingCharacters(in: .whitespacesAndNewlines) }
      return try AWSLease(
        accessKey: field("AccessKeyId"), secretKey: field("SecretAccessKey"), token: field("SessionToken"),
        expiry: field("Expiration"), from: service)
    }
  }
#endif
