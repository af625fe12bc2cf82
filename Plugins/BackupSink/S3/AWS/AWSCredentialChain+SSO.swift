#if S3
  import BorealisBackupSink
  import BorealisCrypto
  import BorealisHTTPClient
  import BorealisParsing
  import BorealisSystem
  import Foundation

  // Obtains credentials from IAM Identity Center, with the token that `aws sso login` has stored.
  extension AWSCredentialChain {
    func fromSSO(_ name: String, _ profile: [String: String]) throws(BackupSinkError) -> AWSLease {
      let session = profile["sso_session"]
      let all = profile.merging(session.flatMap(settings.ssoSession) ?? [:]) { $1 }
      guard let start = all["sso_start_url"], let region = all["sso_region"], let account = all["sso_account_id"],
        let role = all["sso_role_name"]
      else {
        throw .credentials(
          """
          the AWS profile '\(name)' needs sso_account_id and sso_role_name, and it or its sso-session needs \
          sso_start_url and sso_region; run `aws configure sso`
          """)
      }
      let advice = "; run `aws sso login --profile \(name)`"
      let path = "\(settings.home)/.aws/sso/cache/\(Signature.sha1(session ?? start)).json"
      let token = try accessToken(cachedAt: path, region: region, advice: advice)
      let endpoint = settings.endpoint(of: "sso", host: "portal.sso", region: region)
      let target = try url("/federation/credentials", at: endpoint, of: "SSO")
      let service = "SSO at \(target.host)"
      let request = HTTPRequest(
        method: "GET", url: target.text + "?" + RequestSigning.query(["account_id": account, "role_name": role]),
        headers: ["x-amz-sso_bearer_token": token], body: nil)
      let response = try exchange(request, options(for: target.text), with: service)
      let answer = Self.object(try body(of: response, from: service, hiding: [token], advice: advice))
      let keys = answer["roleCredentials"] as? [String: Any] ?? [:]
      let expiry = (keys["expiration"] as? NSNumber).map { Date(timeIntervalSince1970: $0.doubleValue / 1000) }
      return try AWSLease(
        accessKey: keys["accessKeyId"], secretKey: keys["secretAccessKey"], token: keys["sessionToken"], expiry: expiry,
        from: service)
    }

    /// Returns the cached access token, after refreshing it if it expires within 15 minutes.
    private func accessToken(cachedAt path: String, region: String, advice: String) throws(BackupSinkError) -> String {
      let cache = Self.object(Files.bytes(of: path))
      guard let token = cache["accessToken"] as? String,
        let expiry = (cache["expiresAt"] as? String).flatMap(Date.init(aws:))
      else { throw .credentials("no SSO token was found in \(path)\(advice)") }
      if expiry.timeIntervalSinceNow < 900 {
        do throws(BackupSinkError) {
          if let new = try refresh(cache, at: path, region: region, advice: advice) { return new }
        } catch {
          if expiry.timeIntervalSinceNow <= 0 { throw error }
        }
      }
      guard expiry.timeIntervalSinceNow > 0 else { throw .credentials("the SSO session has expired\(advice)") }
      return token
    }

    /// Exchanges the refresh token for a new access token, or returns nil if there is no refresh token.
    private func refresh(_ cache: [String: Any], at path: String, region: String, advice: String)
      throws(BackupSinkError) -> String?
    {
      var fields = ["grantType": "refresh_token"]
      for key in ["clientId", "clientSecret", "refreshToken"] {
        guard let value = cache[key] as? String else { return nil }
        fields[key] = value
      }
      let target = try url("/token", at: settings.endpoint(of: "sso_oidc", host: "oidc", region: region), of: "SSO")
      let service = "SSO at \(target.host)"
      let request = HTTPRequest(
        method: "POST", url: target.text, headers: ["content-type": "application/json"],
        body: Array(JSONText.encode(fields).utf8))
      let response = try exchange(request, options(for: target.text), with: service)
      let secrets = [fields["clientSecret"], fields["refreshToken"]]
      let answer = Self.object(try body(of: response, from: service, hiding: secrets, advice: advice))
      guard let token = answer["accessToken"] as? String, let seconds = answer["expiresIn"] as? NSNumber else {
        throw .credentials("\(service) returned no access token\(advice)")
      }
      var new = cache
      new["accessToken"] = token
      new["expiresAt"] = ISO8601DateFormatter().string(from: Date(timeIntervalSinceNow: seconds.doubleValue))
      if let next = answer["refreshToken"] as? String { new["refreshToken"] = next }
      // The old refresh token may no longer be valid, so the new one is saved in the cache that the AWS CLI shares. If
      // that fails, the access token still works, and a later refresh at worst asks the user to log in again.
      if let data = try? JSONSerialization.data(withJSONObject: new, options: .sortedKeys) {
        try? Files.write(String(decoding: data, as: UTF8.self), to: path, mode: 0o600)
      }
      return token
    }
  }
#endif
